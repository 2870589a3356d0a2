/**
 * The list of runs, as a producer offers it: checks the arguments, and goes through the pages of an action.
 *
 * @module
 */
import * as v from "valibot";
import type { JobState } from "../broker.ts";
import type { QueueName } from "../define/enqueue_options.ts";
import { isWorkflow } from "../define/handler_kinds.ts";
import type { ControlTarget } from "../job/control_target.ts";
import {
  ACTS_ON,
  type BulkAction,
  type BulkPage,
  type BulkResult,
  type RunFilter,
  type RunPage,
  withPage,
} from "../job/list/types.ts";
import { callable, invalid, oneOf, options, validate, validateValue, whole } from "../util/validate.ts";
import { CURSOR, FILTER, hasNoRuns, listRuns } from "../workflow/list/list.ts";
import { actOnPage, BULK_CURSOR } from "./bulk.ts";
import { MAX_DEPTH } from "./job_pages.ts";

/** Selects runs. A run must match all fields, and texts must be equal. */
export interface RunQuery extends Omit<RunFilter, "queue" | "state" | "since" | "until"> {
  /** A job's own `state` is accepted too: `held` means `running`, and `dead` means `failed`. */
  readonly state?: RunFilter["state"] | JobState;
  /** One or more workflows. Default: those of `createJobs`, or else all queues of the broker. */
  readonly queue?: QueueName | readonly QueueName[] | undefined;
  /** Only runs that were enqueued or restarted at this time or later. A number is Unix milliseconds. */
  readonly since?: Date | number | undefined;
  /** Only runs that were enqueued or restarted before this time. */
  readonly until?: Date | number | undefined;
}

export interface ListOptions extends RunQuery {
  /** The most runs of the page, up to 1,000. Default 50. */
  readonly limit?: number | undefined;
  /** The `cursor` of the page before. */
  readonly cursor?: string | undefined;
}

export interface BulkOptions {
  /** Called after each page, with the totals so far and the cursor of the next page. */
  readonly onProgress?: ((progress: BulkPage) => void) | undefined;
  /** Continues an action that was interrupted, from the last cursor that `onProgress` got. */
  readonly cursor?: string | undefined;
}

/** Opens the named queues, or all. Leaves out those that do not exist. */
export type OpenTargets = (queues: readonly QueueName[] | undefined) => Promise<readonly ControlTarget[]>;

const QUEUES = v.custom<QueueName | readonly QueueName[]>(
  (given) => [given].flat().every((one) => typeof (one as QueueName | undefined)?.name === "string"),
  'what queue("NAME") returns, or a list of those',
);
const TIME = v.pipe(
  v.unknown(),
  v.transform((given) => (given instanceof Date ? given.getTime() : given)),
  FILTER.since,
);
const QUERY = { ...FILTER, queue: v.optional(QUEUES), since: v.optional(TIME), until: v.optional(TIME) };
const LIST = options({ ...QUERY, limit: v.optional(whole(1, 1_000), 50), cursor: CURSOR });
const BULK = options({
  onProgress: v.optional(callable<(progress: BulkPage) => void>()),
  cursor: BULK_CURSOR,
});

export async function listPage(open: OpenTargets, given: ListOptions): Promise<RunPage> {
  const { queue, limit, cursor, ...filter } = validate(LIST, given, "to list runs");
  const named = [queue ?? []].flat();
  if (named[0] && named.every((one) => isWorkflow(one) === false)) throw hasNoRuns(named[0].name);
  return listRuns(await open(queue && [queue].flat()), filter, { limit, cursor });
}

export async function actOnAll(
  open: OpenTargets,
  action: BulkAction,
  query: RunQuery,
  given: BulkOptions,
): Promise<BulkResult> {
  validateValue("action", oneOf(Object.keys(ACTS_ON)), action);
  const purpose = `to ${action} runs`;
  const { queue, ...filter } = validate(options(QUERY), query, purpose);
  let { onProgress, cursor } = validate(BULK, given, purpose);
  // A variable that is unset by mistake would select more runs.
  for (const [name, value] of Object.entries(query))
    if (value === undefined) throw invalid(name, value, purpose, "it is undefined. Set it, or leave it out");
  const targets = await open(queue && [queue].flat());
  let all: BulkResult = { changed: 0, refused: [] };
  do {
    const request = { limit: 200, deadLimit: MAX_DEPTH, cursor };
    const page = await actOnPage(targets, action, filter, request, queue ? "named" : "all");
    all = withPage(all, page);
    cursor = page.cursor;
    onProgress?.({ ...all, cursor });
  } while (cursor !== undefined);
  return all;
}
