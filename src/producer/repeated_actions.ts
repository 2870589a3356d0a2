/**
 * Gives a repeated action by refs its first result again. Otherwise the repeat after a lost response would
 * find only stale refs, and report that nothing was changed.
 *
 * @module
 */
import { BrokerError } from "../errors.ts";
import type { FullTarget } from "../job/control_target.ts";
import { hashOf } from "../util/hash.ts";

/**
 * The record with a queue's last actions, as pairs of a name and a result. The result is null until it ends.
 */
const LAST_ACTIONS = "last-actions";
/** Several operators may act at once, and each may have to repeat a request. */
const KEPT_ACTIONS = 5;
/** A repeat waits for the first request in these steps of milliseconds. Then it takes that one for failed. */
const WAITS_MS = [250, 750, 2_000, 4_000, 0];

/** Calls `act`, unless one of the queue's last requests had this id and these refs. */
export async function onceFor<Result extends object>(
  target: FullTarget,
  requestId: string | undefined,
  refs: readonly string[],
  act: () => Promise<Result>,
): Promise<Result> {
  if (requestId === undefined) return act();
  const name = `${requestId} ${hashOf(refs.join(" "))}`;
  for (const waitMs of WAITS_MS) {
    const earlier = await note<Result>(target, name, null);
    if (earlier) return earlier;
    if (earlier === undefined) break;
    await new Promise<void>((resolve) => target.platform.setTimer(waitMs, resolve));
  }
  const result = await act();
  await note(target, name, result);
  return result;
}

/** Deletes the results of the queue's last actions. */
export async function forgetActions({ queue }: FullTarget): Promise<void> {
  for (;;) {
    const [record] = (await queue.readRecords({ kind: "named", names: [LAST_ACTIONS] })).records;
    if (
      !record ||
      (await queue.writeRecords([{ ...record, ifVersion: record.version, value: undefined }], []))
    )
      return;
  }
}

/**
 * Stores an action's result, or with null its beginning. Returns what it had instead, if it has begun before.
 */
async function note<Result>(
  { queue, platform }: FullTarget,
  name: string,
  result: Result | null,
): Promise<Result | null | undefined> {
  try {
    for (;;) {
      const [record] = (await queue.readRecords({ kind: "named", names: [LAST_ACTIONS] })).records;
      const actions = new Map<string, Result | null>(JSON.parse(record?.value ?? "[]"));
      if (result === null && actions.has(name)) return actions.get(name);
      const value = JSON.stringify([...actions.set(name, result)].slice(-KEPT_ACTIONS));
      const write = { name: LAST_ACTIONS, ifVersion: record?.version, version: platform.randomId(), value };
      if (await queue.writeRecords([write], [])) return undefined;
    }
  } catch (error) {
    // A delete must work, and return its result, even if the broker has no room for the record.
    if (error instanceof BrokerError || error instanceof RangeError) return undefined;
    throw error;
  }
}
