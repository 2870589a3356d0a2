/**
 * One job's turn in its key's entry, and what the job's record says about it. Nothing here does I/O.
 *
 * @module
 */
import type { KeyRules } from "../../../src/broker.ts";
import { toToken } from "../streams/names.ts";
import { hasEnded, type JobRecord, jobRecordKey } from "../tracking/record.ts";

/** The first token of a key's entry. */
export const KEY = "key";
/** A key whose limit is this low fills all its turns at once, so its claims need not advance it. */
export const FEW_TURNS = 4;

export interface KeyTurn {
  /** The key of the job's record. */
  readonly job: string;
  /** The record's turn while the job was in the line, and its message there. */
  readonly turn: number;
  readonly sequence: number;
  /** Under a rate, names the key's last start at the time when the job was listed. */
  readonly after?: string | undefined;
}

/** A `delayed` job keeps its turn, and so holds up its key. */
export type Stage = "inLine" | "ready" | "delayed" | "running" | "over";

export function turnsKey(key: string): string {
  return `${KEY}.${toToken(key)}`;
}

export function maxRunning({ ordered, running = Infinity }: KeyRules = {}): number {
  return ordered ? 1 : running;
}

export function stageOf({ turn }: KeyTurn, record: JobRecord | undefined): Stage {
  if (record === undefined || (record.turn <= turn && !hasEnded(record))) return "inLine";
  const { isInTurn, state, wasHeld } = record;
  if (isInTurn && (state === "held" || wasHeld)) return "running";
  return isInTurn && (state === "ready" || state === "delayed") ? state : "over";
}

export function turnOf(record: JobRecord, turn: number): KeyTurn {
  return { job: jobRecordKey(record), turn, sequence: record.message?.sequence ?? 0 };
}

/** Adds the turns of the jobs that have none. */
export function withOthers(turns: readonly KeyTurn[], others: readonly KeyTurn[]): KeyTurn[] {
  return [...turns, ...others].filter((one, at, all) => all.findIndex(({ job }) => job === one.job) === at);
}
