/**
 * Says what a drain did, for people. The dashboard imports this file too.
 *
 * @module
 */
import { counted } from "../../util/counted.ts";
import { timeSpan } from "../../util/duration_text.ts";
import type { LastDrain } from "./last_drain.ts";
import type { DrainReport } from "./report.ts";

export const DRAIN_ENDS: Readonly<Record<DrainReport["stopped"], string>> = {
  empty: "The queues were empty",
  paused: "All jobs left are in paused queues",
  limits: "The queues' limits keep back the jobs that are left",
  signal: "It was stopped",
  time: "Its time was used up",
  requests: "Its requests were used up",
  jobs: "It ran as many jobs as it may",
};

export const NO_DRAIN_YET =
  "No drain has been recorded yet. That is normal just after the first deploy, or if a worker runs the jobs";
export const ADD_CRON = "Otherwise, export jobs.scheduled, and set triggers.crons in wrangler's settings";

/** Returns when and why a drain ended, without a full stop. */
export function lastDrainWords({ at, report, error }: LastDrain, now: number): string {
  const when = now - at < 1_000 ? "just now" : `${timeSpan(now - at)} ago`;
  if (report === undefined) return `The last drain failed ${when}. ${error}`;
  return `The last drain ended ${when}, after ${counted(report.jobs, "job")}. ${DRAIN_ENDS[report.stopped]}`;
}

/** Returns a phrase for each count that is not 0. All count deliveries, so one run may be in several. */
export function outcomesOf(report: DrainReport): string[] {
  const { acked, retried, dead, released, cancelled, lost, abandoned } = report;
  const { expired = 0, failedSteps = 0, blocked = 0, notUndone = 0 } = report;
  const phrases: readonly (readonly [count: number, words: (count: number) => string])[] = [
    [acked - expired, (count) => `${count} done`],
    [expired, (count) => `${count} expired`],
    [retried, (count) => `${count} to be tried again`],
    [dead, (count) => `${count} failed`],
    [released - blocked, (count) => `${count} waiting or returned to the queue`],
    [cancelled, (count) => `${count} cancelled`],
    [lost, (count) => `${count} lost to another worker`],
    [abandoned, (count) => `${count} abandoned in a handler`],
    [failedSteps, (count) => counted(count, "step error")],
    [blocked, (count) => `${counted(count, "check")} of blocked runs`],
    [notUndone, (count) => `${counted(count, "call")} not undone`],
  ];
  return phrases.flatMap(([count, words]) => (count > 0 ? words(count) : []));
}
