/**
 * Job bodies: codecs between stored bytes and values, and checks against a queue's schema.
 *
 * No error here holds anything of a body's values.
 *
 * @module
 */

import type { RawBody } from "../broker.ts";
import type { BodyIssue } from "../errors.ts";
import { isPromise } from "../util/async.ts";
import { copyOfQueue } from "./handler_kinds.ts";
import { isTextTooDeep, shownPath, tooDeep } from "./json.ts";
import { JsonLossError, jsonLossIn } from "./json_losses.ts";
import { jsonMistake } from "./json_mistakes.ts";
import { jsonOf, tooLong } from "./json_refusals.ts";
import { type JsonRules, MAX_BODY_LENGTH } from "./json_size.ts";
import { expectsDate, keyOf, messagesFor } from "./schema_messages.ts";

/** How a queue's bodies are read: as JSON values, as text, or as plain bytes. */
export type Codec = "json" | "text" | "bytes";

const NEW_BODY: JsonRules = { maxRepeated: MAX_BODY_LENGTH };
const STORED_BODY: JsonRules = { ...NEW_BODY, mayBeDeep: true };

const encoder = new TextEncoder();
const strictDecoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Returns the body's exact bytes. */
export function toBytes(body: RawBody): Uint8Array {
  return typeof body === "string" ? encoder.encode(body) : body;
}

/**
 * Returns the body's exact text.
 *
 * @throws {TypeError} when the bytes are not UTF-8.
 */
export function toText(body: RawBody): string {
  if (typeof body === "string") return body;
  try {
    return strictDecoder.decode(body);
  } catch {
    throw new TypeError('The body is not UTF-8 text. Read it with the codec "bytes"');
  }
}

/** Returns the body's size in bytes. */
export function byteLength(body: RawBody): number {
  // Most bodies are ASCII, and need not be encoded to be measured.
  return typeof body === "string" && !/[^\0-\x7f]/.test(body) ? body.length : toBytes(body).byteLength;
}

/** Joins pieces of `length` bytes in total. A single piece is returned as it is, without a copy. */
export function joined<B extends ArrayBufferLike>(
  pieces: readonly Uint8Array<B>[],
  length: number,
): Uint8Array<B | ArrayBuffer> {
  if (pieces.length === 1) return pieces[0] as Uint8Array<B>;
  const whole = new Uint8Array(length);
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole;
}

/**
 * Returns the value as it is stored.
 *
 * @param onLoss gets the error for a part that JSON has lost. By default that is thrown.
 * @throws {TypeError} when the codec cannot hold the value.
 * @throws {TooLargeError} when no broker takes a body of that size.
 */
export function encodeBody(codec: Codec, value: unknown, onLoss?: (error: TypeError) => void): RawBody {
  switch (codec) {
    case "json":
      return jsonOfBody(value, NEW_BODY, () => {
        const loss = jsonLossIn("The body", value);
        if (loss !== undefined && onLoss === undefined) throw loss;
        if (loss !== undefined) onLoss?.(loss);
      });
    case "text":
      if (typeof value !== "string") {
        throw new TypeError(
          `The body is ${kind(value)}, but the queue takes text. Give a string, or use the codec "json"`,
        );
      }
      return wellFormed(withinLength(value));
    case "bytes":
      if (value instanceof Uint8Array) return withinLength(value);
      throw new TypeError(`The body is ${kind(value)}, but the queue takes bytes. Give a Uint8Array`);
  }
}

/**
 * Returns a body as JSON, without the limit on nesting that new jobs have.
 *
 * @throws {TypeError} when JSON cannot hold the value.
 */
export function toJson(value: unknown): string {
  return jsonOfBody(value, STORED_BODY);
}

function jsonOfBody(value: unknown, rules: JsonRules, check?: () => void): string {
  const text = jsonOf("The body", value, rules, check);
  if (text !== undefined) return text;
  throw new TypeError(`The body cannot be written as JSON: it is ${kind(value)}. Use plain data`);
}

function withinLength<Body extends RawBody>(body: Body): Body {
  if (body.length > MAX_BODY_LENGTH) throw tooLong("The body", body.length, MAX_BODY_LENGTH, "bytes");
  return body;
}

function withinDepth(json: string): string {
  if (isTextTooDeep(json)) throw tooDeep("The body");
  return json;
}

/**
 * Returns the text if it has a UTF-8 form.
 *
 * @throws {TypeError} when it holds half of a surrogate pair, as a text that was cut within an emoji does.
 */
export function wellFormed(text: string): string {
  if (text.isWellFormed()) return text;
  throw new TypeError("The body's text holds half of a surrogate pair. Fix the text, or enqueue bytes");
}

function kind(value: unknown): string {
  return value === undefined ? "undefined" : `a ${typeof value}`;
}

/**
 * Returns the value of a stored body.
 *
 * @throws {TypeError} when the codec cannot read it.
 */
export function decodeBody(codec: Codec, body: RawBody): unknown {
  switch (codec) {
    case "json": {
      const text = toText(body);
      try {
        return JSON.parse(text);
      } catch {
        // The error of `JSON.parse` is dropped, because its message quotes the body around the fault.
        const fix = jsonMistake(text) ?? "Enqueue JSON, or give the queue another codec";
        throw new TypeError(`The body is not valid JSON. ${fix}`);
      }
    }
    case "text":
      return toText(body);
    case "bytes":
      return toBytes(body);
  }
}

/**
 * A schema that checks bodies: one of valibot, zod, arktype, or anything else that follows Standard Schema
 * version 1 (standardschema.dev).
 */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly "~standard": {
    readonly version: 1;
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

export type SchemaResult<Output> =
  { readonly value: Output; readonly issues?: undefined } | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: ReadonlyArray<PropertyKey | { readonly key: PropertyKey }> | undefined;
}

/**
 * Reason for a schema that throws or rejects. Its own error is left out, because that could quote the body.
 */
const SCHEMA_THREW = "The queue's schema threw an error instead of returning issues. Fix the schema";

/**
 * Reason for a schema that returns neither `value` nor `issues`, but a boolean, say. Treating that as success
 * would accept any body.
 */
const SCHEMA_ODD = "The queue's schema returned neither a value nor issues. Fix the schema";

/** Says why a body cannot be used. */
export interface BodyFault {
  /** `malformed`: the codec cannot read it. `mismatch`: it does not fit the schema. */
  readonly code: "malformed" | "mismatch";
  /** A sentence. */
  readonly reason: string;
  readonly issues: readonly BodyIssue[];
}

/** The settings for bodies in a queue's definition. */
interface BodyRules {
  readonly codec: Codec;
  readonly schema: StandardSchema | undefined;
}

/** A stored body as a handler gets it, or why it cannot be used. */
export type ReadBody =
  { readonly value: unknown; readonly fault?: undefined } | { readonly fault: BodyFault };

/**
 * Decodes a stored body and checks it against the queue's schema. Returns a promise if the schema does. Never
 * throws or rejects.
 */
export function readBody({ codec, schema }: BodyRules, body: RawBody): ReadBody | Promise<ReadBody> {
  let value: unknown;
  try {
    value = decodeBody(codec, body);
  } catch (error) {
    return { fault: malformed(error) };
  }
  if (schema === undefined) return { value };
  try {
    const result = schema["~standard"].validate(value);
    return isPromise(result)
      ? Promise.resolve(result)
          .then((settled) => checked(settled, value))
          .catch(threw)
      : checked(result, value);
  } catch {
    return threw();
  }
}

/**
 * Returns why an encoded body cannot be enqueued, or nothing if it can. Returns a promise if the schema does.
 */
export function faultOf(
  queue: BodyRules,
  body: RawBody,
): BodyFault | undefined | Promise<BodyFault | undefined> {
  try {
    const read = readBody(queue, queue.codec === "json" ? withinDepth(toText(body)) : body);
    return isPromise(read) ? read.then(({ fault }) => fault) : read.fault;
  } catch (error) {
    return malformed(error);
  }
}

/** Returns the fault of a body that a codec refused with this error. */
export function malformed(error: unknown): BodyFault {
  const reason = (error as TypeError).message;
  const path = error instanceof JsonLossError ? error.path : "";
  return { code: "malformed", reason, issues: [{ path, message: reason }] };
}

/** The most issues that are reported for one body. */
const MAX_ISSUES = 20;

function checked(result: SchemaResult<unknown>, body: unknown): ReadBody {
  if (result.issues !== undefined) return { fault: describeIssues(result.issues, body) };
  return typeof result === "object" && "value" in result
    ? { value: result.value }
    : { fault: mismatch(SCHEMA_ODD) };
}

function threw(): ReadBody {
  return { fault: mismatch(SCHEMA_THREW) };
}

function mismatch(reason: string, issues: readonly BodyIssue[] = []): BodyFault {
  return { code: "mismatch", reason, issues: issues.length > 0 ? issues : [{ path: "", message: reason }] };
}

/**
 * Returns the queue with a schema that takes everything, for bodies that were checked already. A schema need
 * not decide the same way twice.
 */
export function withoutSchema<Queue extends BodyRules>(queue: Queue): Queue {
  return copyOfQueue<BodyRules>(queue, { schema: queue.schema && ANY_BODY }) as Queue;
}

const ANY_BODY: StandardSchema = {
  "~standard": { version: 1, vendor: "eddy", validate: (value) => ({ value }) },
};

const DATE_HINT = "JSON turns dates into strings, so let the schema take an ISO string and convert it";

/** Returns the fault of a body. Its reason names the first five places, and what was expected there. */
export function describeIssues(all: readonly SchemaIssue[], body?: unknown): BodyFault {
  const messageOf = messagesFor(body);
  const byPath = new Map<string, SchemaIssue>();
  for (const issue of all.slice(0, MAX_ISSUES))
    if (!byPath.has(pathOf(issue))) byPath.set(pathOf(issue), issue);
  const found = [...byPath].map(([path, issue]) => ({ path, issue, message: messageOf(issue) }));
  const places = found.slice(0, 5).map(({ issue, message }) => placeOf(issue) + (message && ` (${message})`));
  const others = found.length - places.length + Math.max(0, all.length - MAX_ISSUES);
  const more = others > 0 ? ` and ${others} more` : "";
  const hint = found.some(({ issue }) => expectsDate(issue)) ? `. ${DATE_HINT}` : "";
  // A schema may reject a body without saying where.
  return mismatch(
    `The body does not fit the queue's schema at: ${places.join(", ") || placeOf({})}${more}${hint}`,
    found.map(({ path, message }) => ({ path, message: message || "It does not fit the queue's schema" })),
  );
}

type Issue = { readonly path?: readonly unknown[] | undefined };

/** Returns an issue's place for a sentence. */
export function placeOf(issue: Issue): string {
  return pathOf(issue) || "the whole body";
}

function pathOf(issue: Issue): string {
  return shownPath(issue.path ?? [], keyOf);
}
