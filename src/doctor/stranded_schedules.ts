/**
 * Finds out if another process would run the schedules of a queue for which the app has no handler.
 *
 * @module
 */
import type { FullQueue } from "../broker.ts";
import { type Finding, skipped, warning } from "../diagnostics.ts";
import { ownerName, ownerWrite } from "../job/pages.ts";
import type { Platform } from "../platform.ts";
import { sleep } from "../util/async.ts";
import { reasonOf } from "./failure.ts";

const CHECK = "backlog";
/** The pauses between reads, in milliseconds. Together they outlast an idle worker's poll of five seconds. */
const PAUSES_MS: readonly number[] = [500, 2_000, 5_000];

/** The most requests of {@linkcode checkStranded}. */
export const PROBE_REQUESTS: number = PAUSES_MS.length + 2;

const FIX =
  "If you have renamed the queue, set its schedules on the new one, and remove the old ones with `eddy schedules`. Otherwise start the worker that has the handler, or add the queue to queues in createJobs. If another app's cron drains it, leave it";

/**
 * Returns undefined if a worker has the queue. Never rejects.
 *
 * @param sentence names the schedules.
 * @param mayHaveCron true if another app's drains may be on record. A cron would not answer within seconds.
 */
export async function checkStranded(
  queue: FullQueue,
  platform: Platform,
  sentence: string,
  mayHaveCron: boolean,
): Promise<Finding | undefined> {
  const message = `Queue ${queue.name}: ${sentence}`;
  if (mayHaveCron) return skipped(CHECK, `${message}. Another app's cron may run them`, FIX);
  try {
    if (await hasWorker(queue, platform)) return undefined;
    return warning(CHECK, `${message}, and no other worker has answered`, FIX);
  } catch (error) {
    return skipped(CHECK, `${message}. Other workers could not be asked. ${reasonOf(error)}`, FIX);
  }
}

/**
 * Stores a due record that every worker of the queue deletes: an owner without pages. Returns true if one did.
 * Such a record causes no job and no alarm, even if it is left behind.
 */
async function hasWorker(queue: FullQueue, platform: Platform): Promise<boolean> {
  const probe = ownerWrite({ name: ownerName(platform.randomId()) }, { at: 0 }, 0);
  const { name, version } = probe;
  await queue.writeRecords([probe], []);
  for (const ms of PAUSES_MS) {
    await sleep(platform, ms);
    if ((await queue.readRecords({ kind: "named", names: [name] })).records.length === 0) return true;
  }
  await queue.writeRecords([{ name, ifVersion: version, version, value: undefined }], []);
  return false;
}
