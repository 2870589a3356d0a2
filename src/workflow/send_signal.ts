/**
 * Sends a user's signal, and finds out whether it has come too late.
 *
 * @module
 */
import type { FullQueue } from "../broker.ts";
import type { FullTarget } from "../job/control_target.ts";
import { readSaved } from "../job/saved.ts";
import { type Signalled, sendSignal } from "../job/waits/signal.ts";
import { storedId } from "../names.ts";
import { entriesOf } from "./journal/details.ts";
import { Journal } from "./journal/journal.ts";
import { CLOCK_SLACK_MS } from "./plan.ts";

/** For a run, the signal can hold any value, and has the time at which it was sent. */
export async function signalJob(
  { queue, platform, isWorkflow }: FullTarget,
  id: string,
  name: string,
  value: unknown,
): Promise<Signalled> {
  const sentAt = isWorkflow ? Math.floor(platform.wallNow()) : undefined;
  const outcome = await sendSignal(queue, id, name, value, sentAt);
  if (outcome !== "delivered" || isWorkflow === false) return outcome;
  // The signal is stored, so a failed lookup must not fail the call.
  return (await isLate(queue, id, name, sentAt).catch(() => false)) ? "late" : outcome;
}

/** Call after the signal is stored. Otherwise its wait could time out between the two requests. */
async function isLate(queue: FullQueue, id: string, name: string, sentAt = 0): Promise<boolean> {
  const saved = readSaved((await queue.find(storedId(id)))?.saved);
  const { calls, halt } = new Journal(await entriesOf(queue, saved));
  const wait = calls.findLast((call) => call.kind === "signal" && call.name === name);
  if (wait === undefined) return false;
  if (wait.outcome !== undefined) return wait.outcome.value === undefined;
  // A failed run opens its waits again when it is resumed.
  const hasLostRace = wait.closedAt !== undefined && halt === undefined;
  return hasLostRace || sentAt > (wait.dueAt ?? Infinity) + CLOCK_SLACK_MS;
}
