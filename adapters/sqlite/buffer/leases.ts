/**
 * Buffers the newest leases, unless their jobs were cancelled or got a signal. Their jobs may be in the table.
 *
 * @module
 */

import type { SqlRow } from "../connection/driver.ts";
import { seqsOf } from "../tables/rows.ts";
import type { Statements } from "../tables/statements.ts";
import { LEASES, type Prepare } from "../tables/uses.ts";
import type { BufferedLease } from "./contents.ts";
import type { BufferPart } from "./part.ts";
import { RecentEntries } from "./recent.ts";
import type { BufferRow } from "./row.ts";

const MAX_LEASES = 96;

const byDeadline = (a: SqlRow, b: SqlRow): number => Number(a.until) - Number(b.until);

export function bufferedLeases(
  row: BufferRow,
  table: Statements,
  prepare: Prepare,
  spillJobs: () => void,
): BufferPart {
  const last = prepare("SELECT max(n) AS n FROM eddy_leases");
  const insert = prepare(
    "INSERT INTO eddy_leases (n, queue, id, ended, until, held) VALUES (?, ?, ?, ?, ?, ?)",
  );
  // These never spill, because only the statement `lease` asks for them.
  const endedLeases = new RecentEntries(row, "endedLeases", prepare);
  const leases = () => row.read().leases;
  const live = (queue: number) => leases().filter((lease) => lease.queue === queue && lease.ended === 0);

  /** Moves the oldest leases to the table. */
  function spill(count = leases().length): void {
    if (count <= 0) return;
    for (const { n, queue, id, ended, until, held } of row.edit().leases.splice(0, count)) {
      insert.run(n, queue, id, ended, until, held);
    }
  }

  /** Returns undefined if the lease is not in the buffer. */
  function update(n: number, fields: Partial<BufferedLease>): BufferedLease | undefined {
    const found = leases().find((lease) => lease.n === n);
    return found && row.update(found, fields);
  }

  const statements: BufferPart["statements"] = {
    addLease(queue: number, id: string, ended: number, until: number, held: string | null) {
      const n = Number((leases().at(-1) ?? last.get())?.n) + 1;
      row.edit().leases.push({ n, queue, id, ended, until, held });
      spill(leases().length - MAX_LEASES);
    },
    lease(queue: number, id: string) {
      const found = leases().find((lease) => lease.queue === queue && lease.id === id);
      if (found !== undefined) return { ...found, any_appended: table.anyAppended.get()?.seq };
      const ended = endedLeases.get(`${queue} ${id}`);
      return ended ? { ended: 1, held: ended[2] } : table.lease.get(queue, id);
    },
    setHeld: (held: string, n: number) => update(n, { held }) ?? table.setHeld.run(held, n),
    endLease(until: number, held: string, n: number) {
      const found = update(n, { ended: 1, until, held });
      if (found === undefined) return table.endLease.run(until, held, n);
      if (endedLeases.add(`${found.queue} ${found.id}`, until, held))
        leases().splice(leases().indexOf(found), 1);
    },
    extendLease(until: number, queue: number, id: string) {
      const found = live(queue).find((lease) => lease.id === id);
      return found ? row.update(found, { until }) : table.extendLease.get(until, queue, id);
    },
    // The statement `watched` looks for signals only in the tables.
    markSignalled(queue: number, seq: string) {
      spillJobs();
      spill();
      table.markSignalled.run(queue, seq);
    },
    runOut: (queue: number, now: number, most: number) =>
      [...table.runOut.all(queue, now, most), ...live(queue).filter(({ until }) => until <= now)]
        .sort(byDeadline)
        .slice(0, most),
    nextEnd: (queue: number) => [...table.nextEnd.all(queue), ...live(queue)].sort(byDeadline)[0],
    heldLists: (queue: number) => [...table.heldLists.all(queue), ...live(queue)],
    held(queue: number) {
      const stored = table.held.get(queue);
      const buffered = live(queue).flatMap(({ held }) => seqsOf(held) ?? []);
      return { ...stored, jobs: Number(stored?.jobs) + buffered.length };
    },
    // Drops the buffer's old leases at once, so the caller forgets only those of the table.
    oldLeases(queue: number, now: number, most: number) {
      endedLeases.deleteExpired(now);
      row.edit().leases = leases().filter(({ ended, until }) => ended === 0 || until > now);
      return table.oldLeases.all(queue, now, most);
    },
    forgetLease: (n: number) => table.forgetLease.run(n),
  };
  return { statements, spill, flag: LEASES };
}
