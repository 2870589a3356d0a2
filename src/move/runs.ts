/**
 * Handles the parts of a run that move with its job: its journal's pages and its children.
 *
 * @module
 */

import type { FullQueue, JobRef, MovedJob, RecordPage } from "../broker.ts";
import type { MovingQueue } from "../job/groups/moving.ts";
import { UnreadableJournalError } from "../job/journal_faults.ts";
import { marksForChildren } from "../job/key_marks.ts";
import {
  deletePages,
  FIRST_SWEEP_MS,
  type Owner,
  ownerName,
  ownerWrite,
  pageName,
  pagesOf,
  pagesOfRun,
} from "../job/pages.ts";
import { isRun, readSaved } from "../job/saved.ts";
import type { Platform } from "../platform.ts";
import { ScheduleStore } from "../schedules/store.ts";
import { entriesOf } from "../workflow/journal/details.ts";
import { Journal } from "../workflow/journal/journal.ts";

type SavedJob = Pick<MovedJob, "id" | "saved">;

/** Copied pages wait for their job as long as an interrupted move can be repeated, in milliseconds. */
const ARRIVING_MS = 31 * 86_400_000;

/** The children of runs with pages, by the run's version. So the command reads a large journal only once. */
const knownChildren = new Map<string, JobRef[]>();

/** Returns a run's open children. Returns undefined for other jobs, and for a run whose pages have left. */
export async function childrenOfRun(queue: FullQueue, job: SavedJob): Promise<JobRef[] | undefined> {
  if (!isRun(job)) return undefined;
  const saved = readSaved(job.saved);
  const key = `${saved.run} ${saved.version}`;
  try {
    const children =
      knownChildren.get(key) ??
      [...new Journal(await entriesOf(queue, saved)).open].flatMap(({ queue = "", id }) =>
        id === undefined ? [] : { queue, id },
      );
    if (saved.pages) knownChildren.set(key, children);
    return children;
  } catch (error) {
    if (error instanceof UnreadableJournalError) return undefined;
    throw error;
  }
}

/** Joins the lines of a run's saved text, which may be too long for a broker that cannot append. */
export function withJoinedSave(job: MovedJob): MovedJob {
  return isRun(job) ? { ...job, saved: JSON.stringify(readSaved(job.saved)) } : job;
}

/**
 * Copies the pages of a batch's runs, calls `arrive`, and deletes them at the old broker. May be repeated after
 * a crash at any point. The old broker's workers delete no pages while it has a batch.
 */
export async function withPages<T>(
  { source, target }: MovingQueue,
  platform: Platform,
  jobs: readonly MovedJob[],
  arrive: () => Promise<T>,
): Promise<T> {
  const [from, to] = [new ScheduleStore(source, platform), new ScheduleStore(target, platform)];
  const runs = jobs.filter(isRun).flatMap(({ id, key, saved }) => {
    const marks = marksForChildren({ id, key }) || undefined;
    const owner = { job: id, marks, at: Math.floor(platform.wallNow()) };
    return [...pagesOfRun(readSaved(saved))].flatMap(([run, pages]) =>
      pages > 0 ? { run, pages, owner } : [],
    );
  });
  for (const { run, pages, owner } of runs) {
    await putOwner(to, run, { ...owner, isArriving: true }, ARRIVING_MS);
    await copyPages(from, to, run, pages);
  }
  const result = await arrive();
  for (const { run, pages, owner } of runs) {
    await putOwner(to, run, { ...owner, pages }, FIRST_SWEEP_MS);
    await deletePages(source, run, pages);
  }
  return result;
}

async function putOwner(store: ScheduleStore, run: string, owner: Owner, dueInMs: number): Promise<void> {
  const name = ownerName(run);
  for (let isWritten = false; !isWritten;) {
    const record = (await store.named([name])).get(name) ?? { name };
    isWritten = await store.write([{ write: ownerWrite(record, owner, dueInMs) }]);
  }
}

/** Leaves out the pages that a lost commit has left behind the first `count`. */
async function copyPages(from: ScheduleStore, to: ScheduleStore, run: string, count: number): Promise<void> {
  const wanted = new Set(Array.from({ length: count }, (_, page) => pageName(run, page)));
  const range = pagesOf(run);
  for (let after: string | undefined = range.after; after !== undefined;) {
    const page: RecordPage = await from.read({ kind: "range", ...range, after });
    const records = page.records.filter(({ name }) => wanted.has(name));
    const copied = await to.named(records.map(({ name }) => name));
    const changes = records.map((record) => ({
      write: { ...record, ifVersion: copied.get(record.name)?.version, isBulk: true },
    }));
    if (await to.writeAll(changes)) after = page.hasMore ? page.records.at(-1)?.name : undefined;
  }
}
