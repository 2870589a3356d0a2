/**
 * The last start of a key that has a rate. It is a value of its own, beside the key's turns.
 * Times are Unix milliseconds of the server's clock.
 *
 * @module
 */
import type { Rate } from "../../../src/broker.ts";
import { nextOfKeyAt } from "../../kit/rate.ts";
import type { JetStreamApi, StoredMessage } from "../connection/jetstream_api.ts";
import { isLooser } from "../limits/ledger.ts";
import type { NatsQueueState } from "../queue_state.ts";
import type { StateEntry } from "../state/store.ts";
import { toToken } from "../streams/names.ts";

/** The first token of a value's key. */
export const LAST_START = "start";

/** A job takes at least so many round trips to the gate, from its line and from the delayed jobs. */
const TRIPS_TO_GATE = { line: 4, delayed: 8 } as const;
/** A value that counts for longer is left to the sweeper's next round. */
const REVISIT_WITHIN_MS = 3_600_000;

export interface LastStart {
  readonly at: number;
  /** The rate at that time, and when it allows the next start. */
  readonly rate: Rate;
  readonly nextAt: number;
  /** Names the attempt that started, and the turn of its job's record. */
  readonly by: string;
  readonly turn: number;
}

export function lastStartKey(key: string): string {
  return `${LAST_START}.${toToken(key)}`;
}

/** Returns when the key's next job may start. A stricter rate applies only after that job. */
export function nextStartAt(last: LastStart | undefined, rate: Rate): number {
  if (last === undefined) return 0;
  return isLooser(rate, last.rate) ? Math.min(last.nextAt, nextOfKeyAt(rate, last.at, last.at)) : last.nextAt;
}

/** Returns the key's last start, and stores a `nextAt` that a looser rate has brought forward. */
export async function readLastStart(
  { store }: NatsQueueState,
  api: JetStreamApi,
  key: string,
  rate: Rate,
): Promise<Pick<LastStart, "nextAt" | "by">> {
  const entry = await store.update<LastStart>(api, lastStartKey(key), (last) => {
    const nextAt = nextStartAt(last, rate);
    return last && nextAt < last.nextAt ? { ...last, nextAt } : undefined;
  });
  return entry?.value ?? { nextAt: 0, by: "none" };
}

/** Returns until when to delay a job, so that it reaches the gate at `startAt`. 0 if it needs no delay. */
export function pacedUntil({ session }: JetStreamApi, startAt: number, now: number): number {
  const tripMs = session.roundTripMs;
  if (startAt <= now + TRIPS_TO_GATE.line * tripMs) return 0;
  return Math.floor(startAt - TRIPS_TO_GATE.delayed * tripMs);
}

/** Returns the entry of a message that the sweeper visits, if it no longer counts. */
export async function sweepLastStart(
  queue: NatsQueueState,
  api: JetStreamApi,
  message: StoredMessage,
): Promise<StateEntry<LastStart> | undefined> {
  const entry = await queue.store.entryOf<LastStart>(api, message);
  const leftMs = (entry?.value.nextAt ?? 0) - (await queue.serverNow(api));
  if (entry === undefined || leftMs <= 0) return entry;
  // A rewrite puts it behind the others, for a later visit.
  if (leftMs < REVISIT_WITHIN_MS) await queue.store.replace(api, entry.key, entry, entry.value);
  return undefined;
}
