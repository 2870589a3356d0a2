/**
 * Turns a job into the server-sent events that one reader has not seen yet.
 *
 * The id of each event describes all that the reader has by then. So any server can resume the stream, and
 * can tell if text that the reader has was discarded.
 *
 * @module
 */
import type { PeekedJob } from "../broker.ts";
import { readResult } from "../define/result.ts";
import { readSaved } from "../define/saved.ts";
import { shownValue } from "../define/values.ts";

/** The id of a stream's last event. */
export const LAST_ID = "end";

export class JobEvents {
  /** When the last event was sent, in Unix milliseconds. */
  changedAt: number;
  /** The length of the reader's text, and hashes of its text, state and progress. */
  readonly #seen: Record<"length" | "text" | "state" | "progress", number>;
  /** The reader's text, once it is known. */
  #text: string | undefined;
  #saved: string | undefined;

  /** Without a usable id, the reader gets everything. */
  constructor(lastEventId: string, now: number) {
    const numbers = /^([\da-z]{1,9}\.){4}[\da-z]{1,9}$/.test(lastEventId) ? lastEventId.split(".") : [];
    const [length = 0, text = fnv1a(""), state = 0, progress = 0, at = now] = numbers.map((digits) =>
      Number.parseInt(digits, 36),
    );
    this.#seen = { length, text, state, progress };
    this.changedAt = at;
  }

  /** True if the reader has had an event of the job. */
  get hasBegun(): boolean {
    return this.#seen.state !== 0;
  }

  /** Returns the events for all changes, or an empty text. */
  changes({ state, saved = "" }: PeekedJob, now: number): string {
    const ofState = this.#valueEvent("state", state, now);
    if (saved === this.#saved) return ofState;
    this.#saved = saved;
    const { progress, output } = readSaved(saved);
    const text = output?.chunks.map(([one]) => one).join("") ?? "";
    return ofState + this.#valueEvent("progress", progress, now) + this.#textEvent(text, now);
  }

  #valueEvent(type: "state" | "progress", value: unknown, now: number): string {
    if (value === undefined) return "";
    const hash = fnv1a(JSON.stringify(value));
    if (hash === this.#seen[type]) return "";
    this.#seen[type] = hash;
    return this.#event(type, value, now);
  }

  #textEvent(text: string, now: number): string {
    const seen = this.#seen;
    const start = text.slice(0, seen.length);
    const isKept = this.#text === undefined ? fnv1a(start) === seen.text : start === this.#text;
    const added = text.slice(seen.length);
    this.#text = text;
    if (isKept && added === "") return "";
    seen.length = text.length;
    seen.text = isKept ? fnv1a(added, seen.text) : fnv1a(text);
    return isKept ? this.#event("text", added, now) : this.#event("reset", text, now);
  }

  #event(type: string, data: unknown, now: number): string {
    this.changedAt = Math.floor(now);
    const { length, text, state, progress } = this.#seen;
    const id = [length, text, state, progress, this.changedAt].map((one) => one.toString(36)).join(".");
    return message(id, type, data);
  }
}

/** Returns the last event of a job that has ended or is gone. */
export function lastEvent(job: PeekedJob | undefined): string | undefined {
  if (job === undefined) {
    const why = "The job was cancelled, has expired, or is done and was not kept";
    return message(LAST_ID, "failed", { code: "unknown-job", message: why });
  }
  if (job.state === "dead") {
    // Further lines may quote a stack.
    const [why] = (job.error ?? "").split("\n");
    return message(LAST_ID, "failed", { code: "job-failed", message: why });
  }
  if (job.state !== "done") return undefined;
  if (readSaved(job.saved).status === "cancelled")
    return message(LAST_ID, "failed", { code: "job-cancelled", message: "The run was cancelled" });
  const { result = null, resultLost } = readResult(job.result ?? "null");
  if (resultLost === undefined) return message(LAST_ID, "done", shownValue(result));
  return message(LAST_ID, "failed", { code: "result-lost", message: resultLost });
}

function message(id: string, type: string, data: unknown): string {
  return `id: ${id}\nevent: ${type}\ndata: ${JSON.stringify(data)}\n\n`;
}

/** Returns the hash of a text. It can continue the hash of the text before. */
function fnv1a(text: string, before = 0x811c9dc5): number {
  let hash = before;
  for (let at = 0; at < text.length; at += 1) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash >>> 0;
}
