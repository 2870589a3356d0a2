/**
 * Deletes what a queue stores for a key beside its jobs.
 *
 * @module
 */

import type { FullTarget } from "../../job/control_target.ts";
import { forgetEndsPage } from "../../job/ends/records.ts";
import { GROUP_IDS, readGroupId } from "../../job/groups/id_records.ts";
import { keyMark, marksIn } from "../../job/key_marks.ts";
import { AFTER_ALL_PLACES, facetOfMark, facetsOf, type RunEntry } from "../../job/list/entries.ts";
import { hasEnded } from "../../job/list/types.ts";
import { resumeKey } from "../../job/paused_keys/changes.ts";
import { readPauses } from "../../job/paused_keys/store.ts";
import { shownId } from "../../names.ts";
import { ALL_SCHEDULES, deleted, readScheduleEntry } from "../../schedules/entry.ts";
import { ScheduleStore } from "../../schedules/store.ts";
import { rescueSchedules } from "../../schedules/stored_as_jobs.ts";
import { KEPT_MESSAGES, keptIn, writeKept } from "../../workflow/journal/kept_messages.ts";
import { scan } from "../../workflow/list/list.ts";
import { directly, RUNS_PER_WRITE, unlist } from "../../workflow/list/outside_changes.ts";
import { forgetActions } from "../repeated_actions.ts";
import { belongsTo } from "./ownership.ts";
import { pageRequests, readPage, type Step, type StepResult } from "./step.ts";

const DECLARED = "your code declares this schedule, so it would come back. Remove it there";
/** A change of the messages that are kept for one run takes this many requests. */
const REQUESTS_PER_INBOX = 2;

/** Gives records to the schedules that are stored as jobs, which `eraseSchedules` would miss. */
export const adoptSchedules: Step = async (_, { queue, platform }) => {
  await rescueSchedules(queue, platform);
  return {};
};

export const eraseSchedules: Step = async ({ key }, target, place) => {
  const { queue, platform } = target;
  const store = new ScheduleStore(queue, platform);
  const { records, next } = await readPage(target, ALL_SCHEDULES, place);
  const own = records
    .map((record) => ({ record, entry: readScheduleEntry(record) }))
    .filter(({ entry }) => entry.key === key && !entry.isRemoved);
  const { declared = [], set = [] } = Object.groupBy(own, ({ entry }) =>
    entry.isDeclared ? "declared" : "set",
  );
  const [batch = []] = store.batches(
    set.map(({ record, entry }) =>
      store.change(record.name, record.version, deleted(entry, platform.wallNow())),
    ),
  );
  // Whether it wrote or met a conflict, the page is read again.
  if (batch.length > 0)
    return { erased: (await store.write(batch)) ? batch.length : 0, hasMet: true, next: place };
  const kept = declared.map(({ entry }) => ({
    queue: queue.name,
    id: shownId(entry.name),
    reason: DECLARED,
  }));
  return { kept, hasMet: kept.length > 0, next };
};

/** Deletes the messages that the customer has sent ahead, and those that a run of the key has not taken. */
export const eraseKeptMessages: Step = async ({ key }, target, place) => {
  const { queue, platform, isWorkflow } = target;
  if (isWorkflow === false) return {};
  const limit = Math.ceil(pageRequests(target) / REQUESTS_PER_INBOX);
  const { records, next } = await readPage(target, { ...KEPT_MESSAGES, limit }, place);
  const written = await Promise.all(
    records.map(async (record) => {
      const { id, messages } = keptIn(record);
      const run = messages.some(({ customer }) => customer === undefined) ? await queue.find(id) : undefined;
      const isOwnRun = run !== undefined && belongsTo(key)(run);
      const isOwn = ({ customer }: (typeof messages)[number]): boolean =>
        customer === undefined ? isOwnRun : customer === shownId(key);
      if (!messages.some(isOwn)) return true;
      const others = messages.filter((one) => !isOwn(one));
      return writeKept(
        queue,
        record,
        { id, messages: others },
        { now: platform.wallNow(), version: platform.randomId() },
      );
    }),
  );
  return { next: written.every(Boolean) ? next : place };
};

/** Ends the key's pause, which would hold up its undos. */
export const erasePause: Step = async ({ key }, target) => {
  if ((await readPauses({ ...target, send: directly })).ends.has(key)) await resumeKey(target, shownId(key));
  return {};
};

/** Deletes the entries that the list of runs still has, although their runs are gone. */
export const eraseEntries: Step = ({ key }, target, place) =>
  unlistEnded(target, key, facetsOf({ key: shownId(key) }), place);

export const eraseEntriesOfChildren: Step = ({ key }, target, place) =>
  unlistEnded(target, key, [facetOfMark(keyMark(key))], place);

async function unlistEnded(
  { queue, isWorkflow }: FullTarget,
  key: string,
  facets: readonly string[],
  place: string,
): Promise<StepResult> {
  if (isWorkflow === false) return {};
  const { entries, reach } = await scan(queue, facets, {
    after: place,
    before: AFTER_ALL_PLACES,
    limit: RUNS_PER_WRITE,
  });
  const isOwn = (entry: RunEntry): boolean =>
    entry.key === shownId(key) || marksIn(entry.id).includes(keyMark(key));
  // A run that the app has enqueued since the last search keeps its entry.
  const ended = entries.filter((entry) => isOwn(entry) && hasEnded(entry.state));
  return { next: ended.length === 0 || (await unlist(queue, ended)) ? reach : place };
}

/** Deletes the expired results and cancelled jobs that the broker hides, but still stores. */
export const purge: Step = async ({ key }, { queue }) => {
  await queue.purge?.(key);
  return {};
};

/** Frees the ids of the key's groups. */
export const eraseGroupIds: Step = async ({ key }, target, place) => {
  const { records, next } = await readPage(target, GROUP_IDS, place);
  const writes = records
    .filter((record) => readGroupId(record).key === key)
    .map(({ name, version }) => ({ name, version, ifVersion: version, value: undefined }));
  return { next: writes.length === 0 || (await target.queue.writeRecords(writes, [])) ? next : place };
};

/** Deletes the key's limit, and the results of the last actions, which may name its jobs. */
export const eraseSettings: Step = async ({ key }, target) => {
  const { queue } = target;
  if ((await queue.limitedKeys()).some((limited) => limited.key === key)) await queue.limitKey(key);
  await forgetActions(target);
  return {};
};

/** Deletes the records of the key's cancelled and expired jobs. */
export const eraseEnds: Step = async ({ key }, { queue, isWorkflow }, place) =>
  isWorkflow ? {} : { next: await forgetEndsPage(queue, key, place) };
