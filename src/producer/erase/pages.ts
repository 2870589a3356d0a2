/**
 * Deletes the pages that a key's runs have left for the sweeper: those of expired runs, of earlier journals,
 * and of runs whose deletion was interrupted.
 *
 * @module
 */
import { keyMark } from "../../job/key_marks.ts";
import { deletePages, lateWritesMs, OWNERS, type Owner } from "../../job/pages.ts";
import { belongsTo } from "./ownership.ts";
import { pageRequests, REQUESTS_FOR_PAGES, readPage, type Step } from "./step.ts";

export const eraseJournalPages: Step = async ({ key }, target, place) => {
  const { queue, broker, isWorkflow } = target;
  if (isWorkflow === false) return {};
  const { records, next } = await readPage(target, OWNERS, place);
  const own = records
    .map(({ name, value }) => ({ name, ...(JSON.parse(value) as Owner) }))
    .filter(({ marks }) => marks?.includes(keyMark(key)));
  const some = own.slice(0, Math.ceil(pageRequests(target) / REQUESTS_FOR_PAGES));
  const deleting = some.map(async ({ name, job, pages }) => {
    // The app may have enqueued this run since the last search.
    const run = job === undefined ? undefined : await queue.find(job);
    if (run !== undefined && belongsTo(key)(run)) return;
    await deletePages(queue, name.slice(OWNERS.after.length), pages, { keepOwnerMs: lateWritesMs(broker) });
  });
  await Promise.all(deleting);
  return { next: some.length < own.length ? some.at(-1)?.name : next };
};
