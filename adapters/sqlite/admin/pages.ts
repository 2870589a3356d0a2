/**
 * Lists the jobs behind a bookmark. A state consists of sections, such as the ready jobs of a level. A bookmark
 * names a section and a position in its index, so it still works when its job has left.
 *
 * @module
 */
import type { JobState, PeekedJob, PeekOptions } from "../../../src/broker.ts";
import { hashOf } from "../../kit/core.ts";
import { LEVELS } from "../../kit/levels.ts";
import type { SqlRow } from "../connection/driver.ts";
import { heldRows, waitingRows } from "../delivery/leases.ts";
import type { Tables } from "../tables/statements.ts";
import { peekedJobOf } from "./inspect.ts";

interface Section {
  /** Returns the rows behind a due time and a `seq`. Both are 0 at the section's start. */
  rows(dueAt: number, seq: number, limit: number): readonly SqlRow[];
  /** The number of levels whose ready jobs come before it. */
  readonly levelsBefore?: number;
  readonly hasDueJobs?: boolean;
}

const BOOKMARK = /^(\d)\.(\d{1,16})\.(\d{1,16})\.(\w*)$/;

export function peekPage(
  tables: Tables,
  state: JobState,
  limit: number,
  { after = "", withBodies = true, bodyBytes }: PeekOptions,
  now: number,
): PeekedJob[] {
  const { sql, queue } = tables;
  const sections = sectionsOf(tables, state, now);
  const [, ...fields] = BOOKMARK.exec(after) ?? [];
  const [index = 0, dueAt = 0, seq = 0] = fields.map(Number);
  // A job that gets its key's turn becomes the last one of its level, and may pass the bookmark.
  const stampOf = ({ levelsBefore = 0 }: Partial<Section> = {}): string =>
    hashOf(JSON.stringify(LEVELS.slice(0, levelsBefore).map((level) => sql.lastReady.get(queue, level, 1))));
  // Due jobs that become ready may pass it too. The bookmark's own job leaves first, so only that is checked.
  const hasLeft = sections[index]?.hasDueJobs && sections[index].rows(dueAt, seq - 1, 1)[0]?.seq !== seq;
  const isPassed = hasLeft || (fields[3] && fields[3] !== stampOf(sections[index]));
  const hasLines = state === "ready" && Number(sql.counts.get(queue)?.waiting) > 0;

  const found: PeekedJob[] = [];
  for (const [at, section] of sections.entries()) {
    if ((at < index && !isPassed) || found.length >= limit) continue;
    const [fromDueAt, fromSeq] = at === index && !isPassed ? [dueAt, seq] : [0, 0];
    const stamp = hasLines ? stampOf(section) : "";
    for (const row of section.rows(fromDueAt, fromSeq, limit - found.length)) {
      const bookmark = [at, row.due_at ?? 0, row.place ?? row.seq, stamp].join(".");
      found.push({ ...peekedJobOf(tables, { state, row }, withBodies, bodyBytes), bookmark });
    }
  }
  return found;
}

function sectionsOf(tables: Tables, state: JobState, now: number): Section[] {
  const { sql, queue } = tables;
  switch (state) {
    case "ready":
      return [
        ...LEVELS.flatMap((level): Section[] => [
          { levelsBefore: level, rows: (_, seq, limit) => sql.pageReady.all(queue, level, seq, limit) },
          {
            levelsBefore: level + 1,
            hasDueJobs: true,
            rows: (...position) => sql.pageDue.all(queue, level, now, ...position),
          },
        ]),
        { levelsBefore: LEVELS.length, rows: (_, seq, limit) => waitingRows(tables, limit, seq) },
      ];
    case "delayed":
      return [
        {
          rows: (dueAt, seq, limit) =>
            sql.pageDelayed.all(queue, ...(dueAt > now ? [dueAt, seq] : [now + 1, 0]), limit),
        },
      ];
    case "held": {
      const held = heldRows(tables).sort((a, b) => Number(a.seq) - Number(b.seq));
      return LEVELS.map((level) => ({
        rows: (_, seq, limit) =>
          held.filter((row) => row.level === level && Number(row.seq) > seq).slice(0, limit),
      }));
    }
    case "dead":
      return [{ rows: (_, seq, limit) => sql.pageDead.all(queue, seq, limit) }];
    case "done":
      return [
        { rows: (_, place, limit) => sql.pageDone.all(queue, now, place || Number.MAX_SAFE_INTEGER, limit) },
      ];
  }
}
