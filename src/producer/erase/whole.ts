/**
 * Goes through the pages of an erase, for `jobs.erase`. If an invocation has too few requests for that, a hold
 * stores the cursor, so that a repeat of the call gets further.
 *
 * @module
 */
import * as v from "valibot";
import { ID } from "../../job/enqueue/new_jobs.ts";
import { type BulkPage, type BulkResult, withPage } from "../../job/list/types.ts";
import { HOLD_MS, setHold } from "../../job/paused_keys/holds.ts";
import { readPauses } from "../../job/paused_keys/store.ts";
import { hashOf } from "../../util/hash.ts";
import { callable, options, validate } from "../../util/validate.ts";
import { fullTargets } from "../../workflow/list/list.ts";
import { directly } from "../../workflow/list/outside_changes.ts";
import type { BulkOptions } from "../run_queries.ts";
import { ERASE_CURSOR, erasePage, type OpenAll } from "./erase.ts";

export interface EraseQuery {
  /** The whole key of the jobs to erase. */
  readonly key: string;
}

const QUERY = options({ key: ID });
const OPTIONS = options({
  onProgress: v.optional(callable<(progress: BulkPage) => void>()),
  cursor: ERASE_CURSOR,
});
/** A call begins no further page after this share of an invocation's requests. */
const SHARE_OF_REQUESTS = 0.2;

export async function eraseAll(open: OpenAll, query: EraseQuery, given: BulkOptions): Promise<BulkResult> {
  const { key } = validate(QUERY, query, "to erase a key");
  let { onProgress, cursor } = validate(OPTIONS, given, "to erase a key");
  const targets = fullTargets(await open());
  const [keeper] = targets.toSorted((a, b) => (a.queue.name < b.queue.name ? -1 : 1));
  let all: BulkResult = { changed: 0, refused: [] };
  if (keeper === undefined) return all;
  const { broker, platform } = keeper;
  const lastRequest = broker.requests + SHARE_OF_REQUESTS * platform.limits.requests;
  const of = `erase ${hashOf(key)}` as const;
  const { holds } = await readPauses({ ...keeper, send: directly });
  const stored = holds.find((hold) => hold.of === of && hold.until > platform.wallNow())?.progress;
  cursor ??= stored?.cursor;
  do {
    const page = await erasePage(targets, open, key, cursor);
    all = withPage(all, page);
    cursor = page.cursor;
    onProgress?.({ ...all, cursor });
  } while (cursor !== undefined && broker.requests < lastRequest);
  if (cursor === undefined) {
    if (stored !== undefined) await setHold(keeper, { of, until: 0 });
    return all;
  }
  await setHold(keeper, { of, until: platform.wallNow() + HOLD_MS, progress: { query: of, cursor } });
  return { ...all, isIncomplete: true };
}
