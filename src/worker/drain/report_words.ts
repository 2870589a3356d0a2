/**
 * Says what a drain did, for people. The dashboard imports this file too.
 *
 * @module
 */
import { counted } from "../../util/counted.ts";
import type { DrainReport } from "./report.ts";

/** Returns a phrase for each count that is not 0. All count deliveries, so one run may be in several. */
export function outcomesOf(report: DrainReport): string[] {
  const { acked, retried, dead, released, cancelled, lost, abandoned } = report;
  const { failedSteps = 0, blocked = 0, notUndone = 0 } = report;
  const phrases: readonly (readonly [count: number, words: (count: number) => string])[] = [
    [acked, (count) => `${count} done`],
    [retried, (count) => `${count} to be tried again`],
    [dead, (count) => `${count} failed`],
    [released - blocked, (count) => `${count} waiting or returned to the queue`],
    [cancelled, (count) => `${count} cancelled`],
    [lost, (count) => `${count} lost to another worker`],
    [abandoned, (count) => `${count} abandoned in a handler`],
    [failedSteps, (count) => counted(count, "failed step")],
    [blocked, (count) => `${counted(count, "check")} of blocked runs`],
    [notUndone, (count) => `${counted(count, "call")} not undone`],
  ];
  return phrases.flatMap(([count, words]) => (count > 0 ? words(count) : []));
}
