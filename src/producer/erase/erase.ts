/**
 * Removes all that is stored for a key. It first stops the key's work. Then it searches every queue and
 * deletes what it finds, until a whole search has met nothing: a cancelled run ends later, and enqueues an
 * alert then. If things are still left after some searches, a last one names them.
 *
 * Each call does one page. The cursor carries the state, so that another invocation can go on.
 *
 * @module
 */
import * as v from "valibot";
import type { JobState } from "../../broker.ts";
import type { ControlTarget, FullTarget } from "../../job/control_target.ts";
import { type BulkPage, type BulkResult, withPage } from "../../job/list/types.ts";
import { shownId, storedId } from "../../names.ts";
import { hashOf } from "../../util/hash.ts";
import { fullTargets } from "../../workflow/list/list.ts";
import { actOnPage, isInBacklog } from "../bulk.ts";
import { eraseJobs } from "./jobs.ts";
import { eraseJournalPages } from "./pages.ts";
import {
  adoptSchedules,
  eraseEnds,
  eraseEntries,
  eraseEntriesOfChildren,
  eraseGroupIds,
  eraseKeptMessages,
  erasePause,
  eraseSchedules,
  eraseSettings,
  purge,
} from "./records.ts";
import type { Erasure, Step, StepResult } from "./step.ts";

/** A job that fails goes back from held to delayed. This order still finds it. */
const STATES: readonly JobState[] = ["delayed", "ready", "held", "delayed", "dead", "done"];
const JOB_STEPS = STATES.map(
  (state, at): Step =>
    async (erasure, target, place) => {
      const result = await eraseJobs(erasure, target, state, place);
      // Otherwise `refused` names each delayed job twice.
      return STATES.includes(state, at + 1) ? { ...result, kept: [] } : result;
    },
);

/** The steps of each phase, which every queue goes through in turn. The stop covers all queues by itself. */
const PHASES = {
  schedules: [adoptSchedules, eraseSchedules],
  stop: [],
  release: [erasePause, eraseKeptMessages],
  search: [eraseSchedules, ...JOB_STEPS],
  name: [eraseSchedules, ...JOB_STEPS],
  tidy: [
    purge,
    eraseJournalPages,
    eraseEntries,
    eraseEntriesOfChildren,
    eraseGroupIds,
    eraseSettings,
    eraseEnds,
  ],
} as const satisfies Record<string, readonly Step[]>;

const MAX_SEARCHES = 6;
/** The pause that lets workers finish the key's runs, in milliseconds. It doubles with each search. */
const PAUSE_MS = { first: 50, most: 1_000 } as const;
/** A page begins no further step after this many milliseconds, before a proxy cuts its request. */
const PAGE_MS = 5_000;
/** Nor after this share of an invocation's requests. The rest is for that step, and for the caller. */
const SHARE_OF_REQUESTS = 0.25;

/** The marks are what the steps of the current phase have reported. */
interface Progress extends Pick<StepResult, "hasMet" | "mayEndSoon"> {
  /** The hash of the key and the queues. */
  readonly scope: string;
  readonly phase: keyof typeof PHASES;
  /** The number of steps of this phase that have ended, in all queues. */
  readonly steps: number;
  readonly place: string;
  readonly searches: number;
  readonly hasErased?: boolean;
  /** True if the stop may have missed a chain of jobs, which a search could miss too. */
  readonly mayGoOn?: boolean | undefined;
}

const MARKS = ["hasMet", "mayEndSoon", "hasErased", "mayGoOn"] as const;
const CURSOR = new RegExp(
  String.raw`^(\w+) (${Object.keys(PHASES).join("|")}) (\d{1,9}) (\d) ([01]{${MARKS.length}}) ([!-~]{0,400})$`,
);
const CURSOR_HELP = "the cursor of an earlier page";
export const ERASE_CURSOR = v.optional(v.pipe(v.string(CURSOR_HELP), v.regex(CURSOR, CURSOR_HELP)));

/** Returns all queues of the app. */
export type OpenAll = () => Promise<readonly ControlTarget[]>;

/** @param given is what `open` has returned. */
export async function erasePage(
  given: readonly ControlTarget[],
  open: OpenAll,
  key: string,
  cursor: string | undefined,
): Promise<BulkPage> {
  const targets = fullTargets(given).sort((a, b) => (a.queue.name < b.queue.name ? -1 : 1));
  let all: BulkResult = { changed: 0, refused: [] };
  if (targets[0] === undefined) return all;
  const { broker, platform } = targets[0];
  const erasure = { key: storedId(key), targets };
  const lastRequest = broker.requests + SHARE_OF_REQUESTS * platform.limits.requests;
  const endsAt = platform.wallNow() + PAGE_MS;
  let progress = readCursor(cursor, hashOf([key, ...targets.map(({ queue }) => queue.name)].join(" ")));
  do {
    const [result, next] = await (progress.phase === "stop" ? stop : takeStep)(erasure, progress);
    all = withPage(all, result);
    // A queue that was created meanwhile, as by the app's first alert, was not searched.
    if (next === undefined)
      return (await open()).length > given.length ? { ...all, isIncomplete: true } : all;
    progress = next;
  } while (broker.requests < lastRequest && platform.wallNow() < endsAt);
  return { ...all, cursor: cursorOf(progress) };
}

/** The result of a page of work, and where to go on, unless that was the last. */
type Advance = readonly [BulkResult, Progress | undefined];

async function stop({ key, targets }: Erasure, progress: Progress): Promise<Advance> {
  const request = { limit: 50, cursor: progress.place || undefined };
  const { changed, cursor, isIncomplete } = await actOnPage(
    // These cancels leave no record.
    targets.map(({ ends: _, ...target }) => target),
    "cancel",
    { key: shownId(key) },
    request,
    "all",
  );
  // A run is only asked to end here. It counts when a search deletes it.
  const result = { changed: isInBacklog(progress.place) ? changed : 0, refused: [] };
  if (cursor !== undefined) return [result, { ...progress, place: cursor }];
  return [result, begin("release", { ...progress, mayGoOn: isIncomplete === true })];
}

async function takeStep(erasure: Erasure, progress: Progress): Promise<Advance> {
  const { targets } = erasure;
  const steps: readonly Step[] = PHASES[progress.phase];
  const [step, target] = [
    steps[progress.steps % steps.length],
    targets[Math.floor(progress.steps / steps.length)],
  ];
  if (step === undefined || target === undefined) return afterPhase(targets[0] as FullTarget, progress);
  const { erased = 0, kept = [], hasMet, mayEndSoon, next } = await step(erasure, target, progress.place);
  return [
    { changed: erased, refused: progress.phase === "name" ? kept : [] },
    {
      ...progress,
      steps: progress.steps + Number(next === undefined),
      place: next ?? "",
      hasMet: progress.hasMet || hasMet,
      mayEndSoon: progress.mayEndSoon || mayEndSoon,
      hasErased: progress.hasErased || erased > 0,
    },
  ];
}

async function afterPhase({ platform }: FullTarget, progress: Progress): Promise<Advance> {
  const { phase, searches, hasMet, mayEndSoon, hasErased, mayGoOn } = progress;
  const none = { changed: 0, refused: [] };
  const incomplete = { ...none, isIncomplete: true } as const;
  if (phase === "schedules") return [none, begin("stop", progress)];
  if (phase === "release") return [none, begin("search", progress)];
  if (phase === "tidy") return [mayGoOn ? incomplete : none, undefined];
  if (!hasMet) return [none, begin("tidy", progress)];
  if (phase === "name") return [incomplete, undefined];
  const pauseMs = Math.min(PAUSE_MS.first * 2 ** searches, PAUSE_MS.most);
  if (mayEndSoon) await new Promise<void>((resolve) => platform.setTimer(pauseMs, resolve));
  const isWorthAnother = (hasErased || mayEndSoon) && searches + 1 < MAX_SEARCHES;
  return [none, begin(isWorthAnother ? "search" : "name", { ...progress, searches: searches + 1 })];
}

function begin(phase: Progress["phase"], { scope, searches, mayGoOn }: Progress): Progress {
  return { scope, phase, steps: 0, place: "", searches, mayGoOn };
}

function cursorOf(progress: Progress): string {
  const { scope, phase, steps, searches, place } = progress;
  return [scope, phase, steps, searches, MARKS.map((mark) => (progress[mark] ? 1 : 0)).join(""), place].join(
    " ",
  );
}

/** Begins again if the cursor belongs to another key or to other queues. */
function readCursor(cursor = "", scope: string): Progress {
  const [, own, phase, steps, searches, marks = "", place = ""] = CURSOR.exec(cursor) ?? [];
  if (own !== scope) return { scope, phase: "schedules", steps: 0, place: "", searches: 0 };
  return {
    scope,
    phase: phase as Progress["phase"],
    steps: Number(steps),
    place,
    searches: Number(searches),
    ...Object.fromEntries(MARKS.map((mark, at) => [mark, marks[at] === "1"])),
  };
}
