/**
 * Moves the entries of runs from one list to the other.
 *
 * @module
 */
import type { Broker, MovedJob } from "../broker.ts";
import type { MovingQueue } from "../job/groups/moving.ts";
import { entryOf, type RunEntry, recordsOf, timeOf } from "../job/list/entries.ts";
import { hasEnded } from "../job/list/types.ts";
import { readSaved } from "../job/saved.ts";
import type { Platform } from "../platform.ts";
import { entriesAt } from "../workflow/list/list.ts";
import { placeOf, RUNS_PER_WRITE, unlist } from "../workflow/list/outside_changes.ts";
import { unlistGone } from "../workflow/list/removal.ts";

/**
 * Lists a batch's runs at the new broker, calls `arrive`, and unlists them at the old one. May be repeated
 * after a crash at any point.
 *
 * @param arrive returns how many of the jobs were added.
 */
export async function withListings(
  { to, source, target }: MovingQueue & { readonly to: Broker },
  platform: Platform,
  jobs: readonly MovedJob[],
  arrive: () => Promise<number>,
): Promise<number> {
  const entries = jobs.flatMap((job) => entryOfMoved(source.name, job) ?? []);
  const parts = Array.from({ length: Math.ceil(entries.length / RUNS_PER_WRITE) }, (_, n) =>
    entries.slice(n * RUNS_PER_WRITE, (n + 1) * RUNS_PER_WRITE),
  );
  const placesOf = (part: readonly RunEntry[]): string[] => part.map(({ place }) => place);
  for (const part of parts) {
    const listed = new Set(placesOf(await entriesAt(target, placesOf(part))));
    const records = part.filter(({ place }) => !listed.has(place)).flatMap(recordsOf);
    const writes = records.map((record) => ({ ...record, ifVersion: undefined, isBulk: true }));
    if (writes.length > 0) await target.writeRecords(writes, []);
  }
  const added = await arrive();
  for (const part of parts) await unlist(source, await entriesAt(source, placesOf(part)));
  if (entries.length > 0 && added < jobs.length) {
    const places = placesOf(entries).sort();
    const check = { after: places[0]?.slice(0, -1) as string, before: `${places.at(-1)}0` };
    await unlistGone({ broker: to, queue: target, platform, isWorkflow: undefined }, [check]);
  }
  return added;
}

function entryOfMoved(queue: string, job: MovedJob): RunEntry | undefined {
  const place = placeOf(queue, job);
  if (place === undefined) return undefined;
  const { listing } = readSaved(job.saved);
  if (listing && hasEnded(listing.state) === (job.diedAt !== undefined)) return entryOf(job, listing);
  const state = job.dueAt === undefined ? "ready" : "delayed";
  return entryOf(job, { place, version: 0, state, changedAt: timeOf(place) });
}
