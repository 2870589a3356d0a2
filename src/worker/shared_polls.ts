/**
 * Polls the idle queues of a worker with one survey, in place of a claim for each.
 *
 * The loop still plans each queue's next claim. This class only puts that off for as long as surveys show that
 * it would find nothing new. So notifications and due times work as ever, and a failed survey hides no job.
 *
 * @module
 */
import type { QueueOutlook } from "../broker.ts";
import type { WorkerQueue } from "../define/worker.ts";
import type { LoopEvent } from "../loop/events.ts";
import { DUE_MARGIN_MS, nextPollMs } from "../loop/polling.ts";
import { AT_ONCE, NEVER } from "../loop/times.ts";
import type { QueueView } from "../loop/views.ts";
import type { CancelTimer } from "../platform.ts";
import { outsideHandlers } from "../util/async.ts";
import { survey } from "./drain/survey.ts";
import type { QueueEvents } from "./events.ts";

/** A claim that is due waits this long for the survey's reply, in milliseconds. */
const MAX_WAIT_MS = 2_000;
/** A queue that surveys keep finding busy, such as a paused one, sits out up to this many polls. */
const MAX_OWN_POLLS = 16;

interface PolledQueue {
  readonly queue: WorkerQueue;
  readonly state: QueueView;
  readonly events: QueueEvents;
  /** When its survey is due. `NEVER` while it polls by itself. */
  surveyAt: number;
  /** The version of its last idle outlook. */
  version: string | undefined;
  /** The surveys in a row that saved it no claim. */
  misses: number;
  /** The polls that it has yet to make by itself. */
  ownPolls: number;
}

type SurveyDeps = Parameters<typeof survey>[0];

export class SharedPolls {
  readonly #deps: SurveyDeps;
  readonly #changed: () => void;
  readonly #queues = new Map<string, PolledQueue>();
  #cancelTimer: CancelTimer | undefined;
  /** `AT_ONCE` during a survey, so that the queues that come due meanwhile join the next one. */
  #firesAt = NEVER;

  /** @param changed See `Loop.changed`. */
  constructor(deps: SurveyDeps, changed: () => void) {
    this.#deps = deps;
    this.#changed = changed;
  }

  add(queue: WorkerQueue, state: QueueView, events: QueueEvents): void {
    const polled = { queue, state, events, surveyAt: NEVER, version: undefined, misses: 0, ownPolls: 0 };
    this.#queues.set(state.name, polled);
  }

  /** Call with each event of the loop. */
  notice(event: LoopEvent): void {
    if (event.type !== "claimed" && event.type !== "idle") return;
    const polled = this.#queues.get(event.queue) as PolledQueue;
    const { state } = polled;
    polled.surveyAt = NEVER;
    if (event.type === "claimed" || !state.isBetweenPolls || state.dueInMs <= event.nextLookMs) return;
    // The short gaps after a job are the queue's own.
    if (gapMsOf(state, state.emptyPolls) < gapMsOf(state)) return;
    if (polled.ownPolls > 0) polled.ownPolls -= 1;
    else this.#plan(polled, state.pollAt, NEVER);
  }

  close(): void {
    this.#cancelTimer?.();
  }

  #plan(polled: PolledQueue, surveyAt: number, dueAt: number): void {
    const { state } = polled;
    polled.surveyAt = surveyAt;
    state.setNextPoll(Math.min(surveyAt + MAX_WAIT_MS, Math.min(dueAt, state.nextJobDueAt) + DUE_MARGIN_MS));
    this.#wakeAt(surveyAt);
  }

  #wakeAt(at: number): void {
    if (at >= this.#firesAt) return;
    const { platform } = this.#deps;
    this.#cancelTimer?.();
    this.#firesAt = at;
    this.#cancelTimer = platform.setTimer(Math.max(0, at - platform.now()), () => {
      this.#firesAt = AT_ONCE;
      void outsideHandlers(platform, () => this.#poll(at));
    });
  }

  /** Surveys the queues that are due at this time, with all that would be due before their next survey. */
  async #poll(at: number): Promise<void> {
    const resting = [...this.#queues.values()].filter(({ state }) => state.isBetweenPolls);
    const first = resting.find(({ surveyAt }) => surveyAt <= at);
    const until = first ? this.#deps.platform.now() + gapMsOf(first.state) : at;
    const asked = resting.filter(({ surveyAt }) => surveyAt <= until);
    for (const polled of asked) polled.surveyAt = NEVER;
    const queues = asked.map(({ queue }) => queue);
    const outlooks = await survey(this.#deps, queues, { setUp: queues, replacesClaim: true });
    // With a jitter for each queue, the shortest of their gaps would count.
    const random = this.#deps.platform.random();
    for (const [index, polled] of asked.entries())
      if (polled.state.isBetweenPolls) this.#record(polled, outlooks?.[index], random);
    this.#firesAt = NEVER;
    for (const { state, surveyAt } of this.#queues.values()) if (state.isBetweenPolls) this.#wakeAt(surveyAt);
    this.#changed();
  }

  #record(polled: PolledQueue, outlook: QueueOutlook | undefined, random: number): void {
    const { state, events } = polled;
    const now = this.#deps.platform.now();
    if (outlook?.kind === "idle" && outlook.version === polled.version) {
      polled.misses = 0;
      this.#plan(polled, now + gapMsOf(state, Infinity, random), now + (outlook.nextDueMs ?? NEVER));
      const nextLookMs = Math.max(0, Math.min(polled.surveyAt, state.pollAt) - now);
      events.emit({ type: "idle", queue: state.name, nextLookMs });
      return;
    }
    if (outlook?.kind === "idle") polled.version = outlook.version;
    polled.ownPolls = Math.min(2 ** polled.misses - 1, MAX_OWN_POLLS);
    polled.misses += 1;
    state.pollNow();
  }
}

/** Returns the gap between two polls of a queue, by default the longest, in milliseconds. */
function gapMsOf({ options, isWatched }: QueueView, emptyPolls = Infinity, random = 1): number {
  return nextPollMs(emptyPolls, random, options, isWatched, undefined);
}
