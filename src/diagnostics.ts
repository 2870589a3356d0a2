/**
 * The part of the broker's contract that only `eddy doctor` uses.
 *
 * @module
 */
import { isQueueName } from "./names.ts";

/**
 * - `ok`: the check passed.
 * - `warning`: Eddy works, but jobs may wait or be at risk.
 * - `failed`: something does not work, or is unsafe.
 * - `skipped`: the check was not possible.
 */
export const FINDING_STATUSES = ["ok", "warning", "failed", "skipped"] as const;

/** The result of one check. It contains no job body, token or password. */
export interface Finding {
  /** The name of the check, such as `"eviction"`. */
  readonly check: string;
  readonly status: (typeof FINDING_STATUSES)[number];
  readonly message: string;
  /** The change to make. Left out if none is needed, or if the message is an error that names it. */
  readonly fix?: string | undefined;
}

/** The name of a queue that exists for one check of the doctor. */
export type ScratchName = `eddy-doctor-${string}`;

/** The doctor's access to an engine, beyond the methods of a queue. */
export interface Diagnostics {
  /**
   * Checks the engine's settings. Those that this user may not read are `skipped`.
   *
   * @throws {BrokerError} if the engine cannot be reached, or refuses the login.
   */
  inspect?(): Promise<readonly Finding[]>;
  /**
   * Deletes a scratch queue with all of its data. It may be missing, or only partly created.
   *
   * @param ids the ids of its enqueues, its leases and its jobs with `dedupe`, for an engine that stores them
   * apart. Left out for the queue of a run that was killed.
   */
  deleteScratch(name: ScratchName, ids?: readonly string[]): Promise<void>;
  /** True if an error says that the user's plan has no room for what a check needs. */
  isOverLimit?(error: unknown): boolean;
  /** The checks that would leave something behind in this engine, by name, each with the reason. */
  readonly skips?: Readonly<Record<string, string>>;
  /** This engine's fixes for replies from a cache, and for wake-ups that do not arrive. */
  readonly fixes?: { readonly cache?: string; readonly wake?: string };
}

/** Returns a new name. It holds the time, so that a later run can recognise a queue that was left behind. */
export function scratchName(wallNow: number, random: number): ScratchName {
  return `eddy-doctor-${String(Math.floor(wallNow)).padStart(13, "0")}-${Math.floor(random * 1e9)}`;
}

/** True if {@linkcode scratchName} made this name. */
export function isScratchName(name: string): name is ScratchName {
  return /^eddy-doctor-\d{13}-\d{1,9}$/.test(name);
}

/** Holds the record by which a store knows its partition. It has no jobs. */
export const PARTITION_QUEUE = "eddy-partition";

/** False for Eddy's own queues, and for something of another program that a broker lists. */
export function isUsersQueue(name: string): boolean {
  return isQueueName(name) && !isScratchName(name) && name !== PARTITION_QUEUE;
}

/** Returns when a scratch queue was created, in Unix milliseconds. */
export function scratchCreatedAt(name: ScratchName): number {
  return Number(name.split("-")[2]);
}

export function ok(check: string, message: string): Finding {
  return { check, status: "ok", message };
}

export function warning(check: string, message: string, fix?: string): Finding {
  return { check, status: "warning", message, fix };
}

export function failed(check: string, message: string, fix?: string): Finding {
  return { check, status: "failed", message, fix };
}

export function skipped(check: string, message: string, fix?: string): Finding {
  return { check, status: "skipped", message, fix };
}
