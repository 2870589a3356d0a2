/**
 * Enqueues within the clients' own transactions, while workers, clients and the server are killed. Then
 * compares the jobs that ran with the transactions that were committed.
 *
 * @module
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startPostgres } from "../../support/postgres_server.ts";
import { wholeLines } from "../../support/shared_file.ts";

const MEMBER = join(import.meta.dir, "member.ts");
const ROLES = ["client", "client", "client", "worker", "worker"] as const;
/** One kill in this many hits the server. */
const SERVER_ONE_IN = 5;
/** The longest time until all jobs have run, in milliseconds. */
const DRAIN_MS = 120_000;

export interface TransactionReport {
  /** Transactions that ended while their client lived. */
  readonly ended: number;
  readonly rolledBack: number;
  /** Transactions that left their row. */
  readonly committed: number;
  /** Jobs that never ran, although their transaction was committed. */
  readonly missing: readonly string[];
  /** Jobs that ran without a committed transaction. */
  readonly untrue: readonly string[];
  readonly kills: number;
  readonly crashes: number;
  /** Jobs that ran again after a kill. */
  readonly repeated: number;
}

/** Runs so many transactions, and kills a process or the server so many times meanwhile. */
export async function runWithKills(transactions: number, kills: number): Promise<TransactionReport> {
  const folder = mkdtempSync(join(tmpdir(), "eddy-transactions-"));
  const ledger = join(folder, "ledger");
  const server = await startPostgres();
  const sql = server.client(1);
  await sql`create table receipts (id text primary key)`;
  let ended = 0;
  let rolledBack = 0;
  let crashes = 0;
  let progress = Promise.withResolvers<void>();
  const start = (role: (typeof ROLES)[number]) => {
    const member = Bun.spawn([process.execPath, MEMBER, role, server.url, ledger], {
      stdio: ["pipe", "pipe", "inherit"],
    });
    const count = async () => {
      for await (const bytes of member.stdout) {
        ended += bytes.length;
        rolledBack += bytes.filter((byte) => byte === "r".charCodeAt(0)).length;
        progress.resolve();
      }
    };
    void count();
    return member;
  };
  const members = ROLES.map(start);
  const end = async (index: number) => {
    members[index]?.kill("SIGKILL");
    await members[index]?.exited;
  };
  const until = async (count: number) => {
    while (ended < count) {
      progress = Promise.withResolvers();
      await progress.promise;
    }
  };
  try {
    for (let kill = 1; kill <= kills; kill += 1) {
      await until((transactions * kill) / (kills + 1));
      if (kill % SERVER_ONE_IN === 0) {
        await server.restart();
        crashes += 1;
      } else {
        const index = kill % ROLES.length;
        await end(index);
        members[index] = start(ROLES[index] as (typeof ROLES)[number]);
      }
    }
    await until(transactions);
    for (const [index, role] of ROLES.entries()) if (role === "client") await end(index);
    // Ends the transactions that killed clients left open.
    await server.restart();
    const deadline = performance.now() + DRAIN_MS;
    while ((await sql`select from eddy.jobs limit 1`).length > 0) {
      if (performance.now() > deadline) throw new Error(`Jobs were left after ${DRAIN_MS} ms`);
      await Bun.sleep(50);
    }
    const receipts = new Set((await sql`select id from receipts`).map(({ id }) => id as string));
    const runs = wholeLines(ledger);
    const ran = new Set(runs);
    return {
      ended,
      rolledBack,
      committed: receipts.size,
      missing: [...receipts.difference(ran)],
      untrue: [...ran.difference(receipts)],
      kills: kills - crashes,
      crashes: crashes + 1,
      repeated: runs.length - ran.size,
    };
  } finally {
    await Promise.all(members.map((_, index) => end(index)));
    await sql.end({ timeout: 1 });
    await server.stop();
    rmSync(folder, { recursive: true });
  }
}

/** Returns the figures as a sentence. */
export function shownReport(report: TransactionReport): string {
  const { ended, rolledBack, committed, missing, untrue, kills, crashes, repeated } = report;
  return (
    `${ended} transactions, ${rolledBack} rolled back, ${committed} committed: ${missing.length} jobs missing, ` +
    `${untrue.length} without a transaction; ${kills} kills, ${crashes} crashes of the server, ${repeated} jobs ran again`
  );
}
