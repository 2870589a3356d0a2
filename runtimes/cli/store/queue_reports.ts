/**
 * Reads the HTTP API's list of queues.
 *
 * @module
 */

import type { QueueReport } from "../../../src/http/monitoring/queue_reports.ts";
import { didYouMean } from "../../../src/util/validate.ts";
import { CommandError } from "../input/flags.ts";
import type { CallApi } from "./api.ts";

/** The longest time that a page of the list of queues may take, in milliseconds. */
const LIST_TIMEOUT_MS = 10_000;

/** Returns the reports of the named queues, or of all if none is named. */
export async function queueReports(call: CallApi, named: readonly string[]): Promise<readonly QueueReport[]> {
  const reports: QueueReport[] = [];
  for (let cursor = 0; ;) {
    const path = cursor === 0 ? "/queues" : `/queues?cursor=${cursor}`;
    const page = await call<{ queues: QueueReport[]; cursor?: number }>(path, {
      expects: "queues",
      signal: AbortSignal.timeout(LIST_TIMEOUT_MS),
    });
    reports.push(...page.queues);
    if (page.cursor === undefined || page.cursor <= cursor) break;
    cursor = page.cursor;
  }
  if (named.length === 0) return reports;
  const names = reports.map(({ queue }) => queue);
  return [...new Set(named)].map((name) => {
    const report = reports[names.indexOf(name)];
    if (report !== undefined) return report;
    throw new CommandError(`The worker has no queue "${name}". ${didYouMean(name, names)}`);
  });
}
