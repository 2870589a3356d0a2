/**
 * Counts a batch before it is parsed. Parsed, 15 MB of `{},` take over 300 MB.
 *
 * @module
 */
import { Refusal } from "../request.ts";

/** A job's options, with its headers and tags, have fewer commas and brackets than this. */
const MARKS_IN_OPTIONS = 2_000;
/** The depth of the commas between jobs: `{ "jobs": [ … ] }`. */
const JOBS_DEPTH = 2;

const [QUOTE, BACKSLASH, COMMA, LIST, OBJECT, LIST_END, OBJECT_END] = new TextEncoder().encode('"\\,[{]}');

/**
 * Refuses a request with too many jobs, or with a job whose commas and brackets alone are too many for a
 * body. Spaces and escapes are not stored, so a job's bytes in the request say nothing about its size.
 */
export function assertBatchSize(json: Uint8Array, maxJobs: number, maxBodyBytes: number): void {
  let depth = 0;
  let job = 0;
  let marks = 0;
  for (let at = 0; at < json.length; at += 1) {
    const byte = json[at];
    if (byte === QUOTE) {
      for (at += 1; at < json.length && json[at] !== QUOTE; at += 1) if (json[at] === BACKSLASH) at += 1;
    } else if (byte === LIST_END || byte === OBJECT_END) {
      depth -= 1;
    } else if (byte === COMMA && depth === JOBS_DEPTH) {
      job += 1;
      marks = 0;
      if (job >= maxJobs)
        throw new Refusal(
          413,
          "too-large",
          `The request has more than ${maxJobs} jobs. Send several requests`,
        );
    } else if (byte === COMMA || byte === LIST || byte === OBJECT) {
      if (byte !== COMMA) depth += 1;
      marks += 1;
      if (marks > maxBodyBytes + MARKS_IN_OPTIONS) throw bodyTooLarge(job, maxBodyBytes);
    }
  }
}

export function bodyTooLarge(job: number, maxBodyBytes: number): Refusal {
  return new Refusal(413, "too-large", `The body of job ${job} is larger than ${maxBodyBytes} bytes`);
}
