/**
 * Brings forward the jobs that wait for a `perKey.rate` which was loosened or removed since.
 *
 * @module
 */
import { allEnded } from "../../kit/core.ts";
import type { NatsQueueState } from "../queue_state.ts";
import { fromToken } from "../streams/names.ts";
import { KEY } from "./stored_turn.ts";
import type { KeyTurns } from "./turns.ts";

/** Advances the keys for a while, from where the ledger says. Returns true if some are left. */
export async function applyLoosenedRate(
  queue: NatsQueueState,
  turns: KeyTurns,
  timeoutMs: number,
): Promise<boolean> {
  const { ledger } = queue.throttle;
  const { at = 0, from } = ledger.value?.loosened ?? {};
  const until = queue.now() + timeoutMs / 8;
  const api = await queue.api("claim", timeoutMs / 2);
  let next: number | undefined;
  for await (const page of queue.store.pages(api, `${KEY}.*`, from)) {
    const keys = page.map(({ key }) => fromToken(key.slice(KEY.length + 1)));
    await allEnded(keys.map((key) => turns.advance(api, { key, count: 1 })));
    const last = page.at(-1);
    // Later entries were written under the new rate.
    if (last !== undefined && last.storedAt > at + timeoutMs) break;
    if (last === undefined || queue.now() < until) continue;
    next = last.revision + 1;
    break;
  }
  await ledger.update(api, (stored) =>
    stored?.loosened?.at === at && stored.loosened.from === from
      ? { ...stored, loosened: { at, from: next } }
      : undefined,
  );
  return next !== undefined;
}
