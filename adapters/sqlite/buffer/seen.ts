/**
 * Buffers the ids of recent requests and of jobs that have ended. When it is full, they go to the table.
 *
 * @module
 */

import type { Statements } from "../tables/statements.ts";
import { type Prepare, SEEN } from "../tables/uses.ts";
import type { BufferPart } from "./part.ts";
import { RecentEntries } from "./recent.ts";
import type { BufferRow } from "./row.ts";

type Key = [queue: number, kind: string, id: string];

export function bufferedSeen(row: BufferRow, table: Statements, prepare: Prepare): BufferPart {
  const recent = new RecentEntries(row, "seen", prepare);

  function forgetSeen(...key: Key): void {
    if (!recent.delete(key.join(" "))) table.forgetSeen.run(...key);
  }

  const statements: BufferPart["statements"] = {
    forgetSeen,
    seen(...key: Key) {
      const found = recent.get(key.join(" "));
      return found ? { until: found[1], answer: found[2] } : table.seen.get(...key);
    },
    see(queue: number, kind: string, id: string, until: number, answer: string | null) {
      const key: Key = [queue, kind, id];
      if (kind === "request" || kind === "job") {
        forgetSeen(...key);
        if (recent.add(key.join(" "), until, answer)) return;
      }
      table.see.run(...key, until, answer);
    },
    // These ids stay for days. They would fill the buffer, and leave no room for the short-lived ones.
    keepId(queue: number, id: string, until: number, jobKey: string | null) {
      recent.delete(`${queue} job ${id}`);
      table.keepId.run(queue, id, until, jobKey);
    },
    // Drops the buffer's old ids at once, so the caller forgets only those of the table.
    oldSeen(now: number, most: number) {
      recent.deleteExpired(now);
      return table.oldSeen.all(now, most);
    },
  };

  function spill(): void {
    for (const [key, until, answer] of recent.takeAll()) {
      const [queue, kind = "", ...id] = key.split(" ");
      table.see.run(Number(queue), kind, id.join(" "), until, answer);
    }
  }
  return { statements, spill, flag: SEEN };
}
