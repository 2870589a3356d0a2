/**
 * Buffers the columns of `eddy_queues` and `eddy_history` that change with most runs.
 *
 * @module
 */

import type { Statements } from "../tables/statements.ts";
import { QUEUES } from "../tables/uses.ts";
import type { BufferedQueueColumns } from "./contents.ts";
import type { BufferPart, StatementName } from "./part.ts";
import type { BufferRow } from "./row.ts";

/** For all queues of the object together. */
const MAX_CHARACTERS = 24_000;

export function bufferedQueues(row: BufferRow, table: Statements): BufferPart {
  const get = (name: StatementName) => (queue: number) => {
    const stored = table[name].get(queue);
    return stored && { ...stored, ...row.read().queues[queue] };
  };

  function set(queue: number, columns: BufferedQueueColumns): void {
    const { queues } = row.edit();
    queues[queue] = { ...queues[queue], ...columns };
    if (JSON.stringify(queues).length > MAX_CHARACTERS) spill();
  }

  function spill(): void {
    for (const [n, { memo, recent, normal_passed, low_passed = 0, later }] of Object.entries(
      row.read().queues,
    )) {
      const queue = Number(n);
      if (memo !== undefined) table.setMemo.run(memo, queue);
      if (recent !== undefined) table.setRecent.run(recent, queue);
      if (normal_passed !== undefined) table.setPassed.run(normal_passed, low_passed, queue);
      if (later !== undefined) table.setLaterEntries.run(later, queue);
    }
    row.edit().queues = {};
  }

  const statements: BufferPart["statements"] = {
    queueState: get("queueState"),
    watched: get("watched"),
    history: get("history"),
    setMemo: (memo: string, queue: number) => set(queue, { memo }),
    setRecent: (recent: string, queue: number) => set(queue, { recent }),
    setPassed: (normal_passed: number, low_passed: number, queue: number) =>
      set(queue, { normal_passed, low_passed }),
    setLaterEntries: (later: string, queue: number) => set(queue, { later }),
  };
  return { statements, spill, flag: QUEUES };
}
