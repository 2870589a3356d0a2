/**
 * Pauses, resumes and lists keys, for handlers, producers, the HTTP API and commands.
 *
 * @module
 */
import * as v from "valibot";
import { type Broker, type BrokerQueue, offers, supports } from "../broker.ts";
import { ID } from "../enqueue/new_jobs.ts";
import { NotSupportedError, TooLargeError } from "../errors.ts";
import { shownId, storedId } from "../names.ts";
import { type Duration, inMilliseconds } from "../util/duration.ts";
import { options, validate, validateValue, whole } from "../util/validate.ts";
import { ENDLESS, type PauseStore, readPauses, writePauses } from "./store.ts";

/** Without a time, the pause lasts until the key is resumed. */
export interface PauseKeyOptions {
  /** How long the pause lasts, such as `"10m"`. */
  readonly for?: Duration | undefined;
  /** The same in milliseconds. */
  readonly forMs?: number | undefined;
}

export interface PausedKey {
  readonly key: string;
  /** When the pause ends, in Unix milliseconds. Unset if only a resume ends it. */
  readonly until?: number;
}

export interface KeyTarget extends Pick<PauseStore, "platform">, Partial<Pick<PauseStore, "send">> {
  readonly queue: BrokerQueue;
  readonly broker: Pick<Broker, "name" | "capabilities">;
}

/** The pauses as a worker knows them. */
export interface KnownPauses {
  readonly mark: string;
  readonly ends: ReadonlyMap<string, number>;
}

/** They all have to fit into one record. */
const MOST_KEYS = 1_000;

export const FOR_MS = v.optional(whole(1, undefined, "whole milliseconds"));
const PAUSE = options({ forMs: FOR_MS });

/** Pauses a key. A pause that ends later stays. */
export function pauseKey(target: KeyTarget, key: string, given: PauseKeyOptions = {}): Promise<KnownPauses> {
  const purpose = `to pause a key of queue ${target.queue.name}`;
  const { forMs = Infinity } = validate(PAUSE, inMilliseconds(given, { for: "forMs" }, purpose), purpose);
  const end = Math.min(ENDLESS, Math.ceil(target.platform.wallNow() + forMs));
  return change(target, key, (ends, stored) => {
    if (ends.set(stored, Math.max(end, ends.get(stored) ?? 0)).size <= MOST_KEYS) return;
    throw new TooLargeError(`A queue can have ${MOST_KEYS} paused keys. Resume some, or pause the queue`);
  });
}

export function resumeKey(target: KeyTarget, key: string): Promise<KnownPauses> {
  return change(target, key, (ends, stored) => ends.delete(stored));
}

/** Returns the keys in the order in which they were paused. */
export async function pausedKeys(target: KeyTarget): Promise<PausedKey[]> {
  const { ends } = await readPauses(storeOf(target));
  return [...ends].map(([key, until]) => ({ key: shownId(key), ...(until < ENDLESS && { until }) }));
}

async function change(
  target: KeyTarget,
  key: string,
  edit: (ends: Map<string, number>, storedKey: string) => unknown,
): Promise<KnownPauses> {
  const store = storeOf(target);
  const stored = storedId(validateValue("key", ID, key, `for a pause in queue ${target.queue.name}`));
  for (;;) {
    const pauses = await readPauses(store);
    edit(pauses.ends, stored);
    const mark = await writePauses(store, pauses);
    if (mark !== undefined) return { mark, ends: pauses.ends };
  }
}

function storeOf({ broker, queue, platform, send = (_, call) => call() }: KeyTarget): PauseStore {
  const { name } = broker;
  if (supports(broker, "keys") && supports(broker, "commit") && offers(queue, "records"))
    return { queue, platform, send };
  throw new NotSupportedError(`The ${name} broker cannot pause keys. Pause the queue, or use another broker`);
}
