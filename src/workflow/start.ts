/**
 * Starts a workflow's function, with the run's body.
 *
 * @module
 */
import type { Delivery, RawBody } from "../broker.ts";
import { decodeBody, type ReadBody, readBody } from "../define/body.ts";
import type { QueueRef } from "../define/enqueue_options.ts";
import { decodeValue, encodeExactly } from "../define/values.ts";
import type { Workflow } from "../define/workflow.ts";
import { isRun } from "../job/saved.ts";
import type { ParsedBody } from "../job/saved_run.ts";
import type { Journal } from "./journal/journal.ts";
import type { Replay } from "./replay.ts";
import { createRun, type RunFields, type RunHost } from "./run.ts";

/** Resolves when the function has repeated the journal, and has run on as far as it can. */
export async function startFunction(
  workflow: Workflow,
  journal: Journal,
  replay: Replay,
  job: Omit<RunFields, "body"> & JobBody,
  host: RunHost,
  isFirstTime: boolean,
): Promise<void> {
  const { id, queue, key, tags, headers, enqueuedAt, group } = job;
  const read = await bodyOf(host.queue, job, journal, host.now());
  if (read.fault !== undefined) {
    replay.blocked = `${read.fault.reason}. The run has begun, so its queue's schema must still accept that body`;
    return;
  }
  const run = createRun(
    { id, queue, body: read.value, key, tags, headers, enqueuedAt, group },
    workflow,
    replay,
    host,
  );
  await replay.start(() => workflow.fn(run), isFirstTime);
}

type Parts = NonNullable<ParsedBody["parts"]>;

interface JobBody {
  readonly delivery: Pick<Delivery, "body" | "saved">;
  /** Set by the worker. For a run that has begun, it may not fit the schema. */
  readonly body?: unknown;
}

/**
 * Returns the same body in each replay, although its schema may use the clock or randomness. A field that a
 * deploy has added to the schema is added once, and then stays the same too.
 */
async function bodyOf(queue: QueueRef, job: JobBody, journal: Journal, at: number): Promise<ReadBody> {
  const { body, parsed } = journal;
  const raw = body === undefined ? job.delivery.body : (decodeValue(body) as RawBody);
  const isChecked = body === undefined && job.body !== undefined && !(queue.schema && isRun(job.delivery));
  const read: ReadBody = isChecked ? { value: job.body } : await readBody(queue, raw);
  const store = (value: unknown): void => journal.add({ type: "body", at, ...storedForm(value, raw) });
  if (parsed !== undefined && parsed.parts === undefined) {
    const value = parsed.value === undefined ? decodeBody(queue.codec, raw) : decodeValue(parsed.value);
    if (queue.schema && read.fault === undefined && addNewFields(value, read.value)) store(value);
    return { value };
  }
  if (read.fault !== undefined || queue.schema === undefined) return read;
  if (parsed?.parts === undefined || restore(read.value, parsed.parts)) store(read.value);
  return read;
}

/** Copies the fields that only `fresh` has into `stored`, at any depth. Returns true if there were any. */
function addNewFields(stored: unknown, fresh: unknown, seen = new Set<unknown>()): boolean {
  const areLists = Array.isArray(stored) && Array.isArray(fresh) && stored.length === fresh.length;
  if (!(areLists || (isPlainObject(stored) && isPlainObject(fresh))) || seen.has(stored)) return false;
  seen.add(stored);
  const fields = stored as Record<string, unknown>;
  let hasAdded = false;
  for (const [name, value] of Object.entries(fresh as object)) {
    const isNew = !Object.hasOwn(fields, name);
    if (isNew) fields[name] = value;
    hasAdded = isNew || addNewFields(fields[name], value, seen) || hasAdded;
  }
  return hasAdded;
}

function isPlainObject(value: unknown): boolean {
  return Object.getPrototypeOf(value ?? 0) === Object.prototype;
}

function storedForm(body: unknown, raw: RawBody): ParsedBody {
  const value = encodeExactly(body);
  if (value === undefined) return { parts: partsOf(body, [], new Set()) };
  return value === raw ? {} : { value };
}

function partsOf(outer: unknown, path: readonly string[], seen: Set<unknown>): Parts {
  if (typeof outer !== "object" || outer === null || seen.has(outer)) return [];
  seen.add(outer);
  return Object.entries(outer).flatMap(([name, part]): Parts => {
    const value = encodeExactly(part);
    return value === undefined ? partsOf(part, [...path, name], seen) : [[[...path, name], value]];
  });
}

/**
 * Puts the data of the first parse into a body that the schema has just made again, because only the schema
 * can make instances. Returns true if that body has new fields.
 */
function restore(body: unknown, parts: Parts): boolean {
  let hasNewFields = false;
  for (const [path, text] of parts) {
    const outer = Object(path.slice(0, -1).reduce((part, name) => Object(part)[name], body));
    const name = path.at(-1) as string;
    if (encodeExactly(outer[name]) === text) continue;
    const value = decodeValue(text);
    hasNewFields = addNewFields(value, outer[name]) || hasNewFields;
    outer[name] = value;
  }
  return hasNewFields || partsOf(body, [], new Set()).length > parts.length;
}
