/**
 * Runs a schedule with a job each second on a SQLite file, with workers and drains in processes that are
 * killed all the time.
 *
 * @module
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { wholeLines } from "../../support/shared_file.ts";
import { until } from "../../support/until.ts";

const MEMBER = join(import.meta.dir, "member.ts");
const ROLES = ["worker", "worker", "worker", "worker", "drain", "drain"];

export interface KillReport {
  readonly wanted: number;
  /** Jobs of the schedule that never ran. */
  readonly missing: readonly string[];
  /** Jobs that were enqueued twice: two deliveries differ in their time of enqueue. */
  readonly twice: readonly string[];
  readonly kills: number;
  /** Jobs that ran again because their worker was killed. */
  readonly repeated: number;
}

/** Lets the schedule enqueue so many jobs. */
export async function runWithKills(wanted: number): Promise<KillReport> {
  const folder = mkdtempSync(join(tmpdir(), "eddy-schedules-"));
  const ledger = join(folder, "ledger");
  const start = (role: string) =>
    Bun.spawn([process.execPath, MEMBER, role, join(folder, "jobs.db"), ledger], {
      stdio: ["pipe", "inherit", "inherit"],
    });
  const members = ROLES.map(start);
  const end = async (index: number) => {
    members[index]?.kill("SIGKILL");
    await members[index]?.exited;
  };
  let kills = 0;
  try {
    const firstAt = await untilFirst(ledger);
    const ids = Array.from({ length: wanted }, (_, n) => idAt(firstAt + n * 1_000));
    while (Date.now() < firstAt + wanted * 1_000) {
      await Bun.sleep(200 + Math.random() * 800);
      const index = Math.floor(Math.random() * members.length);
      await end(index);
      kills += 1;
      members[index] = start(ROLES[index] as string);
    }
    // The last leases expire, and the jobs under them run again.
    await Bun.sleep(6_000);
    const allRan = () => new Set(ids).isSubsetOf(new Set(linesOf(ledger).map(({ id }) => id)));
    // The report names the jobs that never ran.
    await until("all jobs ran", allRan).catch(() => {});
    const starts = linesOf(ledger);
    const firsts = [...new Map(starts.map(({ enqueuedAt, id }) => [`${enqueuedAt} ${id}`, id])).values()];
    const all = new Set(starts.map(({ id }) => id));
    return {
      wanted,
      missing: ids.filter((id) => !all.has(id)),
      twice: firsts.filter((id, at) => firsts.indexOf(id) < at),
      kills,
      repeated: starts.length - all.size,
    };
  } finally {
    await Promise.all(members.map((_, index) => end(index)));
    rmSync(folder, { recursive: true });
  }
}

function idAt(time: number): string {
  return `tick@${new Date(time).toISOString().replace(".000Z", "Z")}`;
}

function linesOf(ledger: string): { enqueuedAt: number; id: string }[] {
  return wholeLines(ledger).flatMap((line) => {
    const [enqueuedAt, id] = line.split(" ");
    return id === undefined ? [] : [{ enqueuedAt: Number(enqueuedAt), id }];
  });
}

/** Waits for the first job. Returns when it was due. */
async function untilFirst(ledger: string): Promise<number> {
  for (let n = 0; n < 600; n += 1) {
    const [first] = linesOf(ledger);
    if (first !== undefined) return Date.parse(first.id.replace("tick@", ""));
    await Bun.sleep(50);
  }
  throw new Error("No job ran within 30 seconds");
}

/** Returns the figures as a sentence. */
export function shownReport({ wanted, missing, twice, kills, repeated }: KillReport): string {
  return `${wanted} jobs due, ${missing.length} missing, ${twice.length} enqueued twice; ${kills} kills, ${repeated} jobs ran again`;
}
