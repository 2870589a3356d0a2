/**
 * Cancels all work of a key or a tag, also work that enqueues its successor. No search is fast enough for
 * such a chain, so the jobs are held first. The first search cancels those that are running, which could still
 * enqueue. Full searches follow, until one has met only jobs that stand still.
 *
 * Each call does one page. The cursor carries the state, so that another invocation can go on.
 * If a caller only repeats a cancel that has run out of requests, the last queue's hold keeps the cursor.
 *
 * @module
 */
import type { FullTarget } from "../job/control_target.ts";
import type { BulkPage, RunFilter } from "../job/list/types.ts";
import { changePauses } from "../job/paused_keys/changes.ts";
import { HOLD_MS, setHold } from "../job/paused_keys/holds.ts";
import type { Hold } from "../job/paused_keys/store.ts";
import { storedId } from "../names.ts";
import { hashOf } from "../util/hash.ts";
import { Cancellation } from "../workflow/cancellation.ts";

/** A stop gives up after this many searches, as when the app keeps enqueueing for the key. */
const MAX_SEARCHES = 10;
/** The pause that lets workers notice their cancels, in milliseconds. It doubles with each search. */
const PAUSE_MS = { first: 100, most: 2_000 } as const;
/** A change of a hold takes two requests, and may meet a conflict. Others are needed to open the queues. */
const REQUESTS_PER_HOLD = 8;
/** A whole stop takes up to 13 requests for an empty queue. This leaves some for jobs and for the caller. */
const REQUESTS_PER_QUEUE = 20;
/** How often a stop stores its cursor within the requests of one invocation. */
const SAVES_PER_INVOCATION = 4;

/**
 * Ends the id of a stop that repeats an unfinished one. Only such a stop spends requests to store its cursor.
 */
const REPEATED = "_";

const PHASES = ["hold", "search", "release"] as const;
/** Matches the end of a stop's cursor. */
export const STOP_STATE = `~(?:${PHASES.join("|")})~\\w+(?:~\\d+){3}`;

interface Stop {
  /** The cursor of a search, or the number of queues whose hold is changed. Empty when a phase begins. */
  readonly place: string;
  readonly phase: (typeof PHASES)[number];
  /** Tells its holds from those of other stops. */
  readonly id: string;
  readonly heldUntil: number;
  /** The number of searches that have ended. */
  readonly searched: number;
  /** Nothing is left once this many have ended, unless one of them finds more. */
  readonly needed: number;
}

/** @param heldSince Unix milliseconds. Jobs that were enqueued later are new. */
type SearchPage = (
  cursor: string | undefined,
  cancellation: Cancellation,
  heldSince?: number,
) => Promise<BulkPage>;

/** @param targets are the queues that `search` looks at, in the same order for each page. */
export async function stopPage(
  targets: readonly FullTarget[],
  filter: RunFilter,
  cursor: string | undefined,
  search: SearchPage,
): Promise<BulkPage> {
  const last = targets.at(-1);
  if (last === undefined) return search(cursor, new Cancellation());
  const { broker, platform } = last;
  const { requests } = platform.limits;
  if (broker.requests === 0 || targets.length * REQUESTS_PER_QUEUE <= requests)
    return nextPage(targets, platform, filter, readCursor(cursor) ?? newStop(platform), search);

  const query = hashOf(JSON.stringify([filter, targets.map(({ queue }) => queue.name)]));
  const stop = readCursor(cursor) ?? (await beginOrContinue(last, filter, query));
  const usedShares = (): number => Math.floor((broker.requests / requests) * SAVES_PER_INVOCATION);
  const before = usedShares();
  // A new stop has held the last queue already.
  const isNew = cursor === undefined && stop.phase === "hold" && stop.searched === 0;
  const page = await nextPage(isNew ? targets.slice(0, -1) : targets, platform, filter, stop, search);
  if (!stop.id.endsWith(REPEATED)) return page;
  const next = readCursor(page.cursor);
  if (next && (usedShares() > before || next.phase !== stop.phase || next.needed > stop.needed)) {
    const progress = { query, cursor: cursorOf(next) };
    // Ignores a failure, so that the caller still gets this page if no request is left.
    await setHold(last, { of: heldBy(filter), by: next.id, until: next.heldUntil, progress }).catch(() => {});
  }
  return page;
}

function newStop(platform: FullTarget["platform"]): Stop {
  const heldUntil = Math.floor(platform.wallNow()) + HOLD_MS;
  return { place: "", phase: "hold", id: hashOf(platform.randomId()), heldUntil, searched: 0, needed: 2 };
}

/** Returns the stop whose cursor this queue has stored. Otherwise holds the queue for a new one. */
async function beginOrContinue(
  { queue, platform }: FullTarget,
  filter: RunFilter,
  query: string,
): Promise<Stop> {
  const [first, of] = [newStop(platform), heldBy(filter)];
  let stop = first;
  await changePauses({ queue, platform, send: (_, call) => call() }, (pauses) => {
    const earlier = pauses.holds.filter((hold) => hold.of === of && hold.until > platform.wallNow());
    const stored = readCursor(
      earlier.findLast(({ progress }) => progress?.query === query)?.progress?.cursor,
    );
    stop = stored ?? { ...first, id: first.id + (earlier.length > 0 ? REPEATED : "") };
    if (!stored) pauses.holds = [...pauses.holds, { of, by: stop.id, until: stop.heldUntil }];
  });
  return stop;
}

function heldBy({ key, tag = "" }: RunFilter): Hold["of"] {
  return key === undefined ? `tag ${storedId(tag)}` : `key ${storedId(key)}`;
}

async function nextPage(
  targets: readonly FullTarget[],
  platform: FullTarget["platform"],
  filter: RunFilter,
  stop: Stop,
  search: SearchPage,
): Promise<BulkPage> {
  if (stop.phase !== "search") return changeHolds(targets, platform, filter, stop);

  const { searched } = stop;
  const cancellation = new Cancellation(searched > 0);
  const {
    changed,
    refused,
    cursor: place,
  } = await search(stop.place || undefined, cancellation, stop.heldUntil - HOLD_MS);
  const isHeld = platform.wallNow() < stop.heldUntil;
  const further = cancellation.mayGoOn || !isHeld ? 2 : cancellation.isUnsure ? 1 : 0;
  const needed = Math.max(stop.needed, searched + 1 + further);
  // Later searches would repeat the refusals.
  const result = { changed, refused: searched <= 1 ? refused : [] };
  if (place !== undefined) return { ...result, cursor: cursorOf({ ...stop, place, needed }) };
  return { ...result, cursor: cursorOf(await afterSearch(platform, { ...stop, needed })) };
}

async function afterSearch(platform: FullTarget["platform"], stop: Stop): Promise<Stop> {
  const next = { ...stop, place: "", searched: stop.searched + 1 };
  // Gives up if a repeated search has outlasted its hold, because the next one would too.
  const isTooSlow = stop.searched > 0 && platform.wallNow() >= stop.heldUntil;
  if (next.searched >= Math.min(stop.needed, MAX_SEARCHES) || isTooSlow) return { ...next, phase: "release" };
  if (stop.needed > next.searched + 1) {
    const pauseMs = Math.min(PAUSE_MS.first * 2 ** stop.searched, PAUSE_MS.most);
    await new Promise<void>((resolve) => platform.setTimer(pauseMs, resolve));
  }
  const now = Math.floor(platform.wallNow());
  return stop.heldUntil - now > HOLD_MS / 2 ? next : { ...next, phase: "hold", heldUntil: now + HOLD_MS };
}

/** Sets or releases the holds of the next queues. */
async function changeHolds(
  targets: readonly FullTarget[],
  platform: FullTarget["platform"],
  { key, tag, since, until }: RunFilter,
  stop: Stop,
): Promise<BulkPage> {
  const { phase, id, heldUntil, searched, needed } = stop;
  const of = heldBy({ key, tag });
  const isComplete = searched >= needed;
  // If nothing is left to hold, the holds of interrupted calls go too. Those of later calls stay, because
  // their searches would miss a job that comes free meanwhile.
  const hasEndedAll = isComplete && (since ?? until ?? (key && tag)) === undefined;
  const hold = { of, by: id, until: phase === "hold" ? heldUntil : 0 };
  const from = Number(stop.place);
  const to = from + Math.ceil(platform.limits.requests / REQUESTS_PER_HOLD);
  const change = (some: readonly FullTarget[]) =>
    Promise.all(some.map((target) => setHold(target, hold, hasEndedAll)));
  // The last queue's hold has the cursor, so it is released last.
  // Otherwise an interrupted stop loses its place.
  const lastAt = phase === "release" ? Math.min(to, targets.length - 1) : to;
  await change(targets.slice(from, lastAt));
  await change(targets.slice(lastAt, to));
  const none = { changed: 0, refused: [] };
  if (to < targets.length) return { ...none, cursor: cursorOf({ ...stop, place: String(to) }) };
  if (phase === "hold") return { ...none, cursor: cursorOf({ ...stop, place: "", phase: "search" }) };
  return isComplete ? none : { ...none, isIncomplete: true };
}

function cursorOf({ place, phase, id, heldUntil, searched, needed }: Stop): string {
  return [place, phase, id, heldUntil, searched, needed].join("~");
}

/** Returns undefined for a cursor of another form. The stop then begins again. */
function readCursor(cursor = ""): Stop | undefined {
  const [place = "", name, id = "", ...numbers] = cursor.split("~");
  const [heldUntil = 0, searched = 0, needed = 0] = numbers.map(Number);
  const phase = PHASES.find((one) => one === name);
  return phase && { place, phase, id, heldUntil, searched, needed };
}
