/**
 * Gives a repeated action by refs its first result again. Otherwise the repeat after a lost response would find
 * only stale refs, and report that nothing was changed.
 *
 * @module
 */
import type { FullQueue, QueueRecord } from "../broker.ts";
import { BrokerError } from "../errors.ts";

/** The record with the results of a queue's last actions, as pairs of a request's id and its result. */
const LAST_RESULTS = "last-actions";
/** Several operators may act at once, and each may have to repeat a request. */
const KEPT_RESULTS = 5;

/** Calls `act`, unless one of the queue's last requests had this id. */
export async function onceFor<Result>(
  queue: FullQueue,
  requestId: string | undefined,
  act: () => Promise<Result>,
): Promise<Result> {
  if (requestId === undefined) return act();
  const read = async (): Promise<QueueRecord | undefined> =>
    (await queue.readRecords({ kind: "named", names: [LAST_RESULTS] })).records[0];
  const resultsIn = (record?: QueueRecord): [string, Result][] => JSON.parse(record?.value ?? "[]");
  let stored = await read();
  const earlier = resultsIn(stored).find(([id]) => id === requestId);
  if (earlier) return earlier[1];

  const result = await act();
  try {
    for (; ; stored = await read()) {
      const value = JSON.stringify([...resultsIn(stored), [requestId, result]].slice(-KEPT_RESULTS));
      const write = { name: LAST_RESULTS, ifVersion: stored?.version, version: requestId, value };
      if (await queue.writeRecords([write], [])) return result;
    }
  } catch (error) {
    // The jobs have changed, so the caller must get the result even if the broker has no room for it.
    if (error instanceof BrokerError || error instanceof RangeError) return result;
    throw error;
  }
}
