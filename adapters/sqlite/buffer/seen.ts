/**
 * Buffers the ids of recent requests and of jobs that have ended. When it is full, they go to the table.
 *
 * @module
 */
import type { Statements } from "../statements.ts";
import type { BufferPart } from "./part.ts";
import type { BufferRow } from "./row.ts";

/** One request a second, for the default window of ten minutes. */
const MOST_IDS = 600;
/** The most characters of an id with its answer. */
const LONGEST = 200;

type Key = [queue: number, kind: string, key: string];

export function bufferedSeen(row: BufferRow, table: Statements): BufferPart {
  const seen = () => row.read().seen;
  const find = (...[queue, kind, key]: Key) =>
    seen().find((one) => one[2] === key && one[1] === kind && one[0] === queue);

  function forgetSeen(...key: Key): void {
    const found = find(...key);
    if (found === undefined) table.forgetSeen.run(...key);
    else row.edit().seen.splice(seen().indexOf(found), 1);
  }

  const statements: BufferPart["statements"] = {
    forgetSeen,
    seen(...key: Key) {
      const found = find(...key);
      return found ? { until: found[3], answer: found[4] } : table.seen.get(...key);
    },
    see(queue: number, kind: string, key: string, until: number, answer: string | null) {
      if (kind !== "request" && kind !== "job") return table.see.run(queue, kind, key, until, answer);
      forgetSeen(queue, kind, key);
      const fits = seen().length < MOST_IDS && key.length + (answer?.length ?? 0) <= LONGEST;
      if (fits) row.edit().seen.push([queue, kind, key, until, answer]);
      else table.see.run(queue, kind, key, until, answer);
    },
    // Drops the buffer's old ids at once, so the caller forgets only those of the table.
    oldSeen(now: number, most: number) {
      row.edit().seen = seen().filter(([, , , until]) => until > now);
      return table.oldSeen.all(now, most);
    },
  };

  function spill(): void {
    for (const one of row.edit().seen.splice(0)) table.see.run(...one);
  }
  return { statements, spill, concerns: /\beddy_seen\b/ };
}
