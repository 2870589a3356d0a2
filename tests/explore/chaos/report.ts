/**
 * Checks a chaos run's report and prints it.
 *
 * @module
 */
import { tally } from "./causes.ts";
import type { ChaosReport } from "./run.ts";
import { POISON_ATTEMPTS } from "./settings.ts";

/** Returns the broken promises, one per line. Empty if all were kept. */
export function broken(report: ChaosReport): string[] {
  const { lost, untrue, crashes, afterAck, jobs, drainedMs, keepsAcks, poisonStarts, ackedTwice, runsAgain } =
    report;
  const some = (ids: readonly string[]) => ids.slice(0, 10).join(", ");
  const lines: string[] = [];
  if (jobs === 0) lines.push("no job was accepted");
  if (lost.length > 0) lines.push(`${lost.length} jobs lost: ${some(lost)}`);
  for (const one of untrue.slice(0, 10)) lines.push(`wrong dead letter: ${one}`);
  for (const one of crashes) lines.push(`crash: ${one}`);
  if (drainedMs === undefined) lines.push("jobs were left when the time to drain was over");
  if (keepsAcks && afterAck.length > 0) {
    lines.push(`${afterAck.length} jobs began after their ack was confirmed: ${some(afterAck)}`);
  }
  if (keepsAcks && ackedTwice.length > 0) lines.push(`acks confirmed to two processes: ${some(ackedTwice)}`);
  for (const { id, holder, fromMs, againMs, cause, trail } of runsAgain) {
    if (cause !== undefined) continue;
    lines.push(
      `${id} ran again for no reason that is known, ${againMs - fromMs} ms after ${holder} began it`,
      ...trail.map((step) => `  ${step}`),
    );
  }
  // If acks can be forgotten, so can delivery counts.
  if (keepsAcks && poisonStarts > POISON_ATTEMPTS) lines.push(`poison began ${poisonStarts} times`);
  return lines;
}

/** Returns the last line, which says if all promises were kept. */
export function ending(lines: readonly string[]): string {
  return lines.length === 0 ? "PASS: every promise was kept" : "FAIL: a promise was broken, as said above";
}

const SECOND_MS = 1_000;

/** Returns a Markdown table with a row for each report. Pauses are in seconds. */
export function table(reports: readonly ChaosReport[]): string {
  const seconds = (ms: number | undefined) => (ms === undefined ? "never" : (ms / SECOND_MS).toFixed(1));
  const columns: readonly (readonly [string, (report: ChaosReport) => string | number])[] = [
    ["adapter", (one) => one.adapter],
    ["jobs", (one) => one.jobs],
    ["poison", (one) => one.poison],
    ["kills", (one) => one.kills],
    ["freezes", (one) => one.freezes],
    ["restarts", (one) => one.restarts],
    ["server freezes", (one) => one.serverFreezes],
    ["network faults", (one) => one.faults],
    ["lost", (one) => one.lost.length],
    ["repeats", (one) => one.repeats],
    ["unexplained", (one) => one.runsAgain.filter(({ cause }) => cause === undefined).length],
    ["after a confirmed ack", (one) => one.afterAck.length],
    ["finished, yet kept", (one) => one.keptFinished],
    ["longest gap s", (one) => seconds(one.longestGapMs)],
    ["after faults s", (one) => seconds(one.gapAfterMs)],
    ["drained in s", (one) => seconds(one.drainedMs)],
  ];
  const row = (cells: readonly (string | number)[]) => `| ${cells.join(" | ")} |`;
  return [
    row(columns.map(([name]) => name)),
    row(columns.map(() => "---")),
    ...reports.map((report) => row(columns.map(([, cell]) => cell(report)))),
  ].join("\n");
}

/** Returns the causes of repeats, one line per adapter. */
export function reasons(reports: readonly ChaosReport[]): string {
  return reports
    .map(({ adapter, runsAgain }) => {
      const told = tally(runsAgain).map(([cause, count]) => `${count} × ${cause}`);
      return `${adapter}: ${runsAgain.length} runs again: ${told.join("; ") || "none"}`;
    })
    .join("\n");
}
