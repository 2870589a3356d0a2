/**
 * Links between parents and their children. A move keeps them in records at the new broker until both ends
 * have arrived.
 *
 * @module
 */

import type { FullQueue, JobRef, MovedJob, QueueRecord } from "../broker.ts";
import { hasJobSteps, readSaved } from "../job/saved.ts";
import { parentOf } from "../job/waits/answers.ts";
import type { Platform } from "../platform.ts";
import { addRecord } from "./pauses.ts";
import { childrenOfRun } from "./runs.ts";

export interface FamilyLink {
  readonly parent: JobRef;
  readonly child: JobRef;
}

type LinkedJob = Pick<MovedJob, "id" | "headers" | "saved" | "wait">;

const NAMES = { after: "move-links:", before: "move-links;" } as const;
const LINKS_PER_RECORD = 250;

/** Returns the link to a job's parent, if it has one. That parent may have ended. */
export function linksUp(queue: string, job: LinkedJob): FamilyLink[] {
  const parent = parentOf(job);
  return parent === undefined ? [] : [{ parent, child: { queue, id: job.id } }];
}

/** Returns the links to a job's children. A peeked job has no `wait`, but has saved them too. */
export async function linksDown(queue: FullQueue, jobs: readonly LinkedJob[]): Promise<FamilyLink[]> {
  const links: FamilyLink[] = [];
  for (const job of jobs) {
    const waits = hasJobSteps(job) ? Object.values(readSaved(job.saved).waits ?? {}) : [];
    const children =
      (await childrenOfRun(queue, job)) ?? job.wait?.children ?? waits.flatMap(({ child }) => child ?? []);
    const parent = { queue: queue.name, id: job.id };
    for (const child of children) links.push({ parent, child: { queue: child.queue, id: child.id } });
  }
  return links;
}

export async function linksOf(queue: FullQueue, jobs: readonly LinkedJob[]): Promise<FamilyLink[]> {
  return [...jobs.flatMap((job) => linksUp(queue.name, job)), ...(await linksDown(queue, jobs))];
}

export async function storeLinks(
  queue: FullQueue,
  platform: Platform,
  links: readonly FamilyLink[],
): Promise<void> {
  for (let at = 0; at < links.length; at += LINKS_PER_RECORD) {
    const value = JSON.stringify(links.slice(at, at + LINKS_PER_RECORD));
    await addRecord(queue, platform, NAMES.after + platform.randomId(), value);
  }
}

export async function* storedLinks(queue: FullQueue): AsyncGenerator<[FamilyLink[], QueueRecord]> {
  for (let after: string = NAMES.after, hasMore = true; hasMore;) {
    const page = await queue.readRecords({ kind: "range", ...NAMES, after });
    for (const record of page.records) {
      yield [JSON.parse(record.value), record];
      after = record.name;
    }
    hasMore = page.hasMore;
  }
}
