/**
 * Finds queues whose jobs nothing runs. It only counts jobs.
 *
 * @module
 */
import type { BrokerQueue, QueueSizes } from "../../broker.ts";
import { type Finding, ok, skipped, warning } from "../../diagnostics.ts";
import { QueueAbsentError } from "../../errors.ts";
import { failedFinding } from "./failure.ts";

const CHECK = "backlog";

/** A ready job counts as old after this many minutes. */
const OLD_MINUTES = 10;

/**
 * Opens one of the user's queues and checks it.
 *
 * @param isUnhandled true if the worker is known, and has no handler for the queue.
 */
export async function checkBacklog(
  queue: BrokerQueue,
  isUnhandled: boolean,
  wallNow: number,
): Promise<Finding> {
  try {
    await queue.open();
    const overview = await queue.overview?.();
    const sizes = overview?.sizes ?? (await queue.sizes?.());
    if (sizes === undefined) return skipped(CHECK, `The broker cannot count the jobs of queue ${queue.name}`);
    return judge(queue.name, sizes, isUnhandled, wallNow, overview?.jobOverdueMs);
  } catch (error) {
    if (error instanceof QueueAbsentError) return ok(CHECK, `Queue ${queue.name} is not created yet`);
    return failedFinding(CHECK, error);
  }
}

function judge(
  name: string,
  sizes: QueueSizes,
  isUnhandled: boolean,
  wallNow: number,
  overdueMs = Infinity,
): Finding {
  const { ready, held, paused, rules, oldestAt = wallNow } = sizes;
  const counts = `Queue ${name}: ${ready} ready, ${held} running`;
  const minutes = Math.floor((wallNow - oldestAt) / 60_000);
  if (Math.min(minutes, overdueMs / 60_000) < OLD_MINUTES) return ok(CHECK, counts);
  const warn = (fix: string): Finding =>
    warning(CHECK, `${counts}. The next job was enqueued ${minutes} minutes ago`, fix);
  if (paused) return warn(`The queue is paused. Resume it, for example with \`eddy resume ${name}\``);
  if (held > 0) return warn("The workers are behind. Add workers, or raise their concurrency or limits");
  if (isUnhandled) return warn("This worker has no handler for the queue. Add one, or clear the queue");
  const limits = rules === undefined ? "" : ". If one runs, raise the queue's limits";
  return warn(`Start a worker, or check that the cron runs and drains this queue${limits}`);
}
