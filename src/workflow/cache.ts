/**
 * Keeps what this process has of waiting runs, so that a wake need not load or replay it again. The store stays
 * the truth: another worker may have had the run since.
 *
 * @module
 */
import type { ReadPages } from "../job/pages.ts";
import type { JobContext } from "../job/running/job_context.ts";
import type { Saved } from "../job/saved.ts";
import type { Journal } from "./journal/journal.ts";
import type { Replay } from "./replay.ts";
import type { RunHost } from "./run.ts";
import type { RunText } from "./text.ts";

/** All queues and Durable Objects of a process share this many bytes of journals. */
const MAX_BYTES = 8_000_000;
/** A function and its calls take memory besides their journal. */
const MIN_ITEM_BYTES = 20_000;

/** A function that awaits its next outcome, with the text that its last verdict has sent. */
export interface KeptFunction {
  readonly journal: Journal;
  readonly replay: Replay;
  readonly host: RunHost;
  readonly text: RunText;
  /** True if a timer or a stray promise has read the context since the function was kept. */
  hasOldContext(): boolean;
}

interface Cached {
  readonly pages?: ReadPages | undefined;
  readonly fn?: KeptFunction | undefined;
}

type Functions = Map<string, KeptFunction>;

interface Item {
  readonly bytes: number;
  readonly pages: ReadPages | undefined;
  /** The map that holds the run's function, if that is cached. */
  readonly holder: WeakRef<Functions> | undefined;
}

/** Oldest first. */
const items = new Map<string, Item>();
let usedBytes = 0;
/** Pages outlast a drain, but functions go with their owner. Oldest first. */
const functions = new WeakMap<object, Functions>();
const brokers = new WeakMap<object, number>();
let lastBroker = 0;

function keyOf({ broker }: JobContext, run = ""): string {
  if (!brokers.has(broker)) brokers.set(broker, ++lastBroker);
  return `${brokers.get(broker)} ${run}`;
}

function ownerOf(context: JobContext): object {
  return context.functionOwner ?? context;
}

function remove(key: string): void {
  const item = items.get(key);
  usedBytes -= item?.bytes ?? 0;
  item?.holder?.deref()?.delete(key);
  items.delete(key);
}

/** Takes a run out of the cache. An outdated function is dropped, and `readJournal` checks the pages. */
export function takeCached(context: JobContext, { run, keptBy, version }: Saved): Cached {
  const key = keyOf(context, run);
  const [pages, fn] = [items.get(key)?.pages, functions.get(ownerOf(context))?.get(key)];
  remove(key);
  const isCurrent = fn !== undefined && fn.text.fields.keptBy === keptBy && fn.text.version === version;
  return isCurrent && fn.replay.blocked === undefined ? { pages, fn } : { pages };
}

/** Caches a run's pages and function, and drops the oldest runs to make room. */
export function cache(context: JobContext, text: RunText, { pages, fn }: Cached): void {
  const [key, bytes] = [keyOf(context, text.fields.run), Math.max(MIN_ITEM_BYTES, text.bytes)];
  if (bytes > MAX_BYTES) return;
  remove(key);
  items.set(key, { bytes, pages, holder: fn && new WeakRef(keepFunction(context, key, fn)) });
  usedBytes += bytes;
  for (const oldest of items.keys()) {
    if (usedBytes <= MAX_BYTES) break;
    remove(oldest);
  }
}

/** A function's variables cannot be measured. So a worker keeps only as many as it may run at once. */
function keepFunction(context: JobContext, key: string, fn: KeptFunction): Functions {
  const kept: Functions = functions.get(ownerOf(context)) ?? new Map();
  functions.set(ownerOf(context), kept.set(key, fn));
  if (kept.size > context.options.concurrency) kept.delete(kept.keys().next().value as string);
  return kept;
}
