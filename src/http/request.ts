/**
 * Reads requests and refuses them. Every refusal is JSON of the form `{ "error": SENTENCE, "code": WORD, …
 * }`. It never repeats a value that was sent.
 *
 * @module
 */

import type { Context, Hono } from "hono";
import * as v from "valibot";
import { isHeaderName, isHeaderValue } from "../broker.ts";
import { joined, toText } from "../define/body.ts";
import type { EnqueueOptions } from "../define/enqueue_options.ts";
import {
  BrokerError,
  BrokerRefusedError,
  END_TEXTS,
  EnqueueError,
  IdTakenError,
  InboxFullError,
  InvalidBodyError,
  InvalidOptionError,
  isEddyError,
  JobCancelledError,
  type JobEnd,
  JobFailedError,
  NotSupportedError,
  ResultLostError,
  ResultTimeoutError,
  RunRefusedError,
  TooLargeError,
  UnknownJobError,
} from "../errors.ts";
import { JOB_OPTIONS } from "../job/enqueue/new_jobs.ts";
import type { LogSink } from "../log.ts";
import { ID_TAKEN_REASON } from "../producer/taken_ids.ts";
import { queryOf } from "../util/query.ts";
import { isPlain, options, validate } from "../util/validate.ts";
import { timedTextOptions } from "./times.ts";

/** An error that is the answer to a request. */
export class Refusal extends Error {
  override name = "Refusal";
  readonly status: 400 | 401 | 403 | 404 | 405 | 409 | 413 | 415 | 422 | 429 | 501 | 503 | 504;
  readonly code: string;
  /** More fields of the answer. */
  readonly data: Readonly<Record<string, unknown>>;

  constructor(
    status: Refusal["status"],
    code: string,
    message: string,
    data: Readonly<Record<string, unknown>> = {},
  ) {
    super(message);
    this.status = status;
    this.code = code;
    this.data = data;
  }
}

/** Returns the refusal for a job that is not in the queue, with its end if that is on record. */
export function unknownJob(end?: JobEnd): Refusal {
  if (end) return new Refusal(404, "unknown-job", `The job ${END_TEXTS[end.outcome]}`, { end });
  const message =
    "The queue has no job with this id. It may have been cancelled, or is done and its handler lacks the option keepDone";
  return new Refusal(404, "unknown-job", message);
}

/**
 * Returns the refusal for a broker that failed. The messages of these errors hold no body and no credential.
 */
export function brokerRefusal(
  error: BrokerError | EnqueueError,
  data: Record<string, unknown> = {},
): Refusal {
  // An adapter found the job too large. Sent again, it would be as large.
  if (error.cause instanceof RangeError) return new Refusal(413, "too-large", error.message, data);
  const code = error instanceof BrokerRefusedError ? "broker-refused" : "broker-failed";
  return new Refusal(503, code, error.message, data);
}

/**
 * Returns the app's error handler. It responds to an unexpected error in general words, and logs where it
 * happened.
 */
export function answerErrors(log: LogSink | undefined): (error: Error, c: Context) => Response {
  return (error, c) => {
    const refusal = refusalOf(error);
    if (refusal !== undefined) {
      if (refusal.status === 401) c.header("WWW-Authenticate", "Bearer");
      if (refusal.status === 405) c.header("Allow", (refusal.data.allow as string[]).join(", "));
      return c.json({ error: refusal.message, code: refusal.code, ...refusal.data }, refusal.status);
    }
    log?.("error", "A request failed inside the server", {
      kind: error.name,
      method: c.req.method,
      at: placesOf(error),
      ...(isEddyError(error) ? { reason: error.message } : {}),
    });
    return c.json({ error: "The request failed inside the server. See its log", code: "internal" }, 500);
  };
}

function refusalOf(error: Error): Refusal | undefined {
  if (error instanceof Refusal) return error;
  if (error instanceof InvalidBodyError) return new Refusal(422, error.code, error.reason);
  if (error instanceof TooLargeError) return new Refusal(413, error.code, error.message);
  if (error instanceof IdTakenError) return new Refusal(409, error.code, ID_TAKEN_REASON);
  if (error instanceof InboxFullError) return new Refusal(429, error.code, error.message);
  if (error instanceof NotSupportedError) return new Refusal(501, error.code, error.message);
  if (error instanceof UnknownJobError) return unknownJob();
  if (error instanceof RunRefusedError)
    return new Refusal(
      409,
      error.code,
      error.message.replace(` run ${error.jobId}:`, () => " the run:"),
    );
  if (error instanceof JobCancelledError) {
    const { code, end } = error;
    const message = end ? `The job ${END_TEXTS[end.outcome]}` : "The run was cancelled";
    return new Refusal(409, code, message, end && { end });
  }
  if (error instanceof JobFailedError) {
    const { code, failure } = error;
    return new Refusal(409, code, `The job failed: ${failure?.message ?? "the reason is unknown"}`, {
      failure,
    });
  }
  if (error instanceof ResultLostError)
    return new Refusal(409, error.code, `The job is done. ${error.reason}`);
  if (error instanceof ResultTimeoutError) {
    const message = "The job has no result yet. Ask again, and check that a worker or a drain runs its queue";
    return new Refusal(504, error.code, message);
  }
  return error instanceof BrokerError || error instanceof EnqueueError ? brokerRefusal(error) : undefined;
}

/** Returns the places of an error's stack, without its message, which could quote what was sent. */
function placesOf(error: Error): string {
  const stack = error.stack ?? "";
  const message = stack.indexOf(error.message);
  return stack
    .slice(message < 0 ? 0 : message + error.message.length)
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line.startsWith("at "))
    .slice(0, 5)
    .join(" < ");
}

/** Rethrows an error. An `InvalidOptionError` becomes a refusal with status 400. */
export function refuseOption(error: unknown): never {
  throw error instanceof InvalidOptionError ? new Refusal(400, error.code, error.message) : error;
}

/** Returns what a request asks for. Refuses it with 400 if that does not fit the schema. */
function checked<S extends v.GenericSchema>(schema: S, input: unknown): v.InferOutput<S> {
  try {
    return validate(schema, input, "", () => "");
  } catch (error) {
    throw new Refusal(400, "invalid-option", (error as Error).message);
  }
}

/** Returns the query's parameters. */
export function parametersOf<S extends v.GenericSchema>(c: Context, schema: S): v.InferOutput<S> {
  const given = [...queryOf(c.req)];
  const names = given.map(([name]) => name);
  const twice = names.find((name, i) => names.indexOf(name) < i);
  if (twice !== undefined && isPlain(twice)) {
    throw new Refusal(400, "invalid-option", `The parameter "${twice}" is given more than once`);
  }
  return checked(schema, Object.fromEntries(given));
}

/** Refuses a request with parameters, which would be ignored. `instead` says where options go. */
export function assertNoParameters(c: Context, instead = "Leave it out"): void {
  const [name] = queryOf(c.req).keys();
  if (name === undefined) return;
  const shown = isPlain(name) ? name : "…";
  throw new Refusal(400, "invalid-option", `Unknown parameter "${shown}". ${instead}`);
}

const HEADER_PREFIX = "eddy-header-";
const TAGS_HELP = "percent-encoded texts, with commas between them";
export const JOB_HEADERS = timedTextOptions({
  "eddy-id": JOB_OPTIONS.id,
  "eddy-delay": JOB_OPTIONS.delay,
  "eddy-max-delay": JOB_OPTIONS.maxDelay,
  "eddy-expires": JOB_OPTIONS.expires,
  "eddy-priority": JOB_OPTIONS.priority,
  "eddy-key": JOB_OPTIONS.key,
  "eddy-unique": JOB_OPTIONS.unique,
  "eddy-tags": v.optional(v.pipe(v.string(TAGS_HELP), v.regex(/^[ -~]+$/, TAGS_HELP))),
});
const JOB_HEADERS_AS_SENT = v.pipe(
  v.record(v.string(), v.string()),
  v.transform((headers): v.InferInput<typeof JOB_HEADERS> => withDecodedIds(headers)),
  JOB_HEADERS,
);
const OWN_HEADERS = v.record(
  v.custom<string>((name) => {
    const own = String(name).slice(HEADER_PREFIX.length);
    return isHeaderName(own) && !own.startsWith("eddy-");
  }, `${HEADER_PREFIX} and a name of letters, digits, _ and -, which does not begin with eddy-`),
  v.custom<string>(
    (value) => isHeaderValue(String(value)),
    "printable ASCII text of at most 4,000 characters",
  ),
);
const LISTS = options({ tags: JOB_OPTIONS.tags, headers: JOB_OPTIONS.headers });

/** Says how a job's options are given. */
export const JOB_OPTIONS_HELP = `A job's options are the headers eddy-id, eddy-delay, eddy-max-delay, eddy-expires, eddy-priority, eddy-key, eddy-unique, eddy-tags and ${HEADER_PREFIX}NAME`;

/**
 * Returns a job's options from the headers that begin with `eddy-`. Refuses unknown ones, which would be
 * ignored.
 */
export function jobOptionsOf(headers: Headers): EnqueueOptions {
  const all = [...headers].filter(([name]) => name.startsWith("eddy-"));
  const isOwn = ([name]: [string, string]) => name.startsWith(HEADER_PREFIX);
  const given = checked(JOB_HEADERS_AS_SENT, Object.fromEntries(all.filter((header) => !isOwn(header))));
  const own = Object.entries(checked(OWN_HEADERS, Object.fromEntries(all.filter(isOwn))));
  const { "eddy-id": id, "eddy-unique": unique } = given;
  if (unique !== undefined && id === undefined) {
    throw new Refusal(400, "invalid-option", "Missing eddy-id, which eddy-unique needs");
  }
  return {
    id,
    delay: given["eddy-delay"],
    maxDelay: given["eddy-max-delay"],
    expires: given["eddy-expires"],
    priority: given["eddy-priority"],
    key: given["eddy-key"],
    unique,
    ...checked(LISTS, {
      tags: given["eddy-tags"]?.split(",").map(decodedTag),
      headers: Object.fromEntries(own.map(([name, value]) => [name.slice(HEADER_PREFIX.length), value])),
    }),
  };
}

function decodedTag(text: string): string {
  try {
    return decodeURIComponent(text.trim());
  } catch {
    throw new Refusal(400, "invalid-option", `Invalid eddy-tags: expected ${TAGS_HELP}`);
  }
}

/** A request with options in JSON may have at most so many bytes. */
const MAX_OPTIONS_BYTES = 65_536;

/** Returns the options that a request's body holds as JSON. An empty body means none. */
export async function jsonOptionsOf<S extends v.GenericSchema>(
  request: Request,
  schema: S,
  maxBytes = MAX_OPTIONS_BYTES,
): Promise<v.InferOutput<S>> {
  return parsedOptions(await readLimited(request, maxBytes), schema);
}

/** Like {@linkcode jsonOptionsOf}, for a body that has been read. */
export function parsedOptions<S extends v.GenericSchema>(bytes: Uint8Array, schema: S): v.InferOutput<S> {
  let value: unknown = {};
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(bytes);
    if (text.trim() !== "") value = JSON.parse(text);
  } catch {
    throw new Refusal(400, "malformed-json", "The request's options are not valid JSON");
  }
  return checked(schema, value);
}

/** Returns a request's body. Refuses it with 413 as soon as more than `maxBytes` have arrived. */
export async function readLimited(request: Request, maxBytes: number): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let size = 0;
  for await (const chunk of chunksOf(request)) {
    size += chunk.byteLength;
    if (size > maxBytes) {
      throw new Refusal(413, "too-large", `The body is larger than ${maxBytes} bytes`);
    }
    chunks.push(chunk);
  }
  return joined(chunks, size);
}

/** Yields the chunks of a request's body. Leaving the loop early cancels the body. */
export async function* chunksOf(request: Request): AsyncGenerator<Uint8Array> {
  if (request.bodyUsed) takenBefore();
  if (request.body === null) return assertNoneSent(request);
  const reader = request.body.getReader();
  let isWhole = false;
  try {
    for (let size = 0; ;) {
      const { done, value } = await reader.read().catch(cutOff);
      if (done) {
        isWhole = true;
        if (size === 0) assertNoneSent(request);
        return;
      }
      size += value.byteLength;
      yield value;
    }
  } finally {
    // This fails if the sender is gone.
    if (!isWhole) await reader.cancel().catch(() => {});
  }
}

/**
 * Refuses an empty body that was not empty when sent. If a framework has consumed the options, a route would
 * act on all jobs.
 */
function assertNoneSent({ headers }: Request): void {
  // A request without a body can be chunked too, but it has no type.
  const isChunked = headers.has("transfer-encoding") && headers.has("content-type");
  if (isChunked || Number(headers.get("content-length")) > 0) takenBefore();
}

function takenBefore(): never {
  const fix = "Mount Eddy's routes before any body parser, such as express.json()";
  throw new Refusal(400, "cut-off", `The request's body was sent, but did not reach Eddy. ${fix}`);
}

function cutOff(): never {
  throw new Refusal(400, "cut-off", "The request's body ended early");
}

/** Refuses all other methods of a path with 405. Call this after the path's own routes are added. */
export function refuseOtherMethods(routes: Hono, path: string, allowed: readonly string[]): void {
  routes.all(path, () => {
    const message = `This path does not support the method. Use ${allowed.join(" or ")}`;
    throw new Refusal(405, "wrong-method", message, { allow: allowed });
  });
}

/** The methods of a path that only returns something. HEAD is GET without a body. */
export const READ_METHODS = ["GET", "HEAD"] as const;
/** The method of a path that changes something. */
export const CHANGE_METHODS = ["POST"] as const;

/**
 * Returns the headers with `eddy-id` and `eddy-key` as text. Each may also come percent-encoded, with
 * `-encoded` after its name.
 *
 * @throws {InvalidOptionError} when one cannot be read, or is given in both ways.
 */
function withDecodedIds(headers: Readonly<Record<string, string>>): Record<string, string> {
  const result = { ...headers };
  for (const name of ["eddy-id", "eddy-key"]) {
    const { [name]: plain, [`${name}-encoded`]: encoded } = headers;
    if (plain !== undefined && encoded !== undefined)
      throw new InvalidOptionError(`Use ${name} or ${name}-encoded, not both`);
    if (plain !== undefined) result[name] = fromHeader(name, plain);
    if (encoded !== undefined) result[name] = fromPercents(name, fromHeader(name, encoded));
    delete result[`${name}-encoded`];
  }
  return result;
}

/** curl sends UTF-8, and `fetch` Latin-1. Most servers make a character of each byte; Workers read UTF-8. */
function fromHeader(name: string, value: string): string {
  const instead = `Send it percent-encoded, as ${name}-encoded`;
  // The server has replaced bytes, so different ids could look the same.
  if (value.includes("\ufffd")) throw new InvalidOptionError(`Invalid ${name}: it is not UTF-8. ${instead}`);
  if (value.includes(", "))
    throw new InvalidOptionError(`Invalid ${name}: with ", " it looks like a repeated header. ${instead}`);
  if (!/[\x80-\xff]/.test(value) || /[\u0100-\uffff]/.test(value)) return value;
  try {
    return toText(Uint8Array.from(value, (char) => char.charCodeAt(0)));
  } catch {
    return value;
  }
}

function fromPercents(name: string, value: string): string {
  try {
    return decodeURIComponent(value);
  } catch {
    throw new InvalidOptionError(`Invalid ${name}-encoded: expected percent-encoded UTF-8`);
  }
}
