/**
 * Tracks the queues that a drain leaves unopened, because a survey found no work in them.
 *
 * They are surveyed again while jobs of other queues run, and after the last of those, because handlers may
 * enqueue jobs. The same requests tell the broker which queues now have the worker's rules and schedules.
 *
 * @module
 */
import type { QueueOutlook } from "../../broker.ts";
import type { WorkerQueue } from "../../define/worker.ts";
import { DUE_MARGIN_MS, pollGapMs } from "../../loop/polling.ts";
import { AT_ONCE, NEVER } from "../../loop/times.ts";
import type { BudgetView } from "../../loop/views.ts";
import type { WorkerLoopDeps } from "../queue_setup.ts";
import type { WorkerLoop } from "../worker_loop.ts";
import { survey } from "./survey.ts";

/** A smaller budget needs all of its requests for jobs. */
const LEAST_REQUESTS = 20;
/** A later survey needs its own request, and one to open a queue or to send a forgotten script. */
const POLL_REQUESTS = 2;
/** The longest that a drain puts off its first survey, in milliseconds. */
const MAX_UNSURVEYED_MS = 1_000;

type IdleQueuesDeps = WorkerLoopDeps & { readonly budget: BudgetView };

export class IdleQueues {
  readonly #deps: IdleQueuesDeps;
  readonly #loop: WorkerLoop;
  readonly #idle = new Map<WorkerQueue, { readonly delayed: number; readonly dueAt: number }>();
  /** The queues that the broker does not know to be set up. */
  readonly #unknown = new Set<WorkerQueue>();
  /** Queues that have work, and wait to be opened in this order. */
  readonly wanted: WorkerQueue[] = [];
  /** The note of the last drain, if the first survey has read it. */
  drainNote: string | undefined;
  #surveys = 0;
  #pollAt = NEVER;
  /** The number of jobs that had ended when the last survey was sent. -1 if jobs may have come since. */
  #endedBefore = 0;
  #isSurveying = false;

  constructor(deps: IdleQueuesDeps, loop: WorkerLoop, onElsewhere?: (queue: string) => void) {
    this.#deps = deps;
    this.#loop = loop;
    loop.state.onWorkInUnopened((name) => {
      const queue = deps.queues.find(({ handler }) => handler.queue.name === name);
      if (queue === undefined) onElsewhere?.(name);
      else if (this.#idle.has(queue)) this.#want(queue);
    });
  }

  /** Sorts the drain's queues into idle and wanted ones. Without a survey, all are wanted. */
  async start(readyQueue?: string): Promise<void> {
    const { broker, budget, history } = this.#deps;
    const canSurvey = broker.survey !== undefined && budget.requests.has(LEAST_REQUESTS);
    const ready = this.#deps.queues.find(({ handler }) => handler.queue.name === readyQueue);
    const queues = canSurvey && ready ? this.#beginWith(ready) : this.#deps.queues;
    const outlooks = canSurvey
      ? await survey(this.#deps, queues, { withinMs: budget.time.leftMs, readsNote: history })
      : undefined;
    this.drainNote = outlooks?.[0]?.drainNote;
    for (const [index, queue] of queues.entries()) this.#record(queue, outlooks?.[index]);
    budget.time.beginOpening();
    this.#planPoll();
  }

  /**
   * Wants this queue, and puts off the survey of the others. After a quick job, the drain's last survey is
   * then its only one. Returns the queues whose survey cannot wait.
   */
  #beginWith(ready: WorkerQueue): readonly WorkerQueue[] {
    const { queues, budget, platform } = this.#deps;
    // If queues store no memos, those are in the first queue's note.
    const surveyed = budget.hasMemo ? [] : queues.slice(0, 1);
    // A drain that ends without a survey reports this time, so its host starts another.
    const dueAt = platform.now() + MAX_UNSURVEYED_MS;
    for (const queue of queues.slice(surveyed.length)) {
      if (queue === ready) this.#want(queue);
      else this.#idle.set(queue, { delayed: 0, dueAt });
    }
    this.#endedBefore = -1;
    return surveyed;
  }

  get count(): number {
    return this.#idle.size;
  }

  /** The number of delayed jobs in the idle queues. */
  get delayed(): number {
    return [...this.#idle.values()].reduce((sum, { delayed }) => sum + delayed, 0);
  }

  /** When the first idle queue has work, on the platform's clock. */
  get dueAt(): number {
    return Math.min(...[...this.#idle.values()].map(({ dueAt }) => dueAt));
  }

  /** When to call `poll`, on the platform's clock. */
  get pollAt(): number {
    const { budget } = this.#deps;
    if (this.#isSurveying || this.#idle.size + this.#unknown.size === 0) return NEVER;
    const opened = this.#loop.state.queues;
    if (opened.some((queue) => queue.stoppedTaking === undefined || !queue.isIdle))
      return this.#idle.size > 0 && budget.hasRoomForQueue(POLL_REQUESTS) ? this.#pollAt : NEVER;
    const isOutdated = this.#idle.size > 0 && budget.endedCalls > this.#endedBefore;
    return (isOutdated || this.#newlySetUp().length > 0) && budget.requests.has(POLL_REQUESTS)
      ? AT_ONCE
      : NEVER;
  }

  /** True if no survey is in flight or planned. */
  get isSettled(): boolean {
    return !this.#isSurveying && this.pollAt === NEVER;
  }

  /** Call when a queue may have new jobs. */
  pollSoon(): void {
    this.#endedBefore = -1;
    this.#pollAt = AT_ONCE;
  }

  /** Surveys the idle queues again. Never rejects. */
  async poll(): Promise<void> {
    const { budget } = this.#deps;
    const setUp = this.#newlySetUp();
    const queues = [...this.#idle.keys(), ...setUp];
    for (const queue of setUp) this.#unknown.delete(queue);
    this.#endedBefore = budget.endedCalls;
    this.#pollAt = NEVER;
    this.#isSurveying = true;
    budget.waiting.countPoll();
    const outlooks = await budget.requests.withSetAside(1, () =>
      survey(this.#deps, queues, { setUp, withinMs: budget.time.leftMs }),
    );
    for (const [index, queue] of queues.entries())
      if (this.#idle.has(queue)) this.#record(queue, outlooks?.[index]);
    this.#isSurveying = false;
    this.#planPoll();
    this.#loop.changed();
  }

  #planPoll(): void {
    const { budget, platform } = this.#deps;
    this.#surveys += 1;
    const gapsMs = [...this.#idle.keys()].map((queue) => pollGapMs(queue, this.#surveys, true));
    const regularAt = budget.waiting.mayPoll ? platform.now() + Math.min(...gapsMs) : NEVER;
    this.#pollAt = Math.min(this.#pollAt, regularAt, this.dueAt + DUE_MARGIN_MS);
  }

  #record(queue: WorkerQueue, outlook: QueueOutlook | undefined): void {
    const { budget, platform } = this.#deps;
    if (outlook?.kind === "unknown") this.#unknown.add(queue);
    if (outlook?.kind !== "idle") return this.#want(queue);
    const { delayed, nextDueMs = NEVER } = outlook;
    if (nextDueMs <= 0 || budget.waiting.waitsForDelay(queue.options.settings.leaseMs, nextDueMs))
      this.#want(queue);
    else this.#idle.set(queue, { delayed, dueAt: platform.now() + nextDueMs });
  }

  #want(queue: WorkerQueue): void {
    this.#idle.delete(queue);
    this.wanted.push(queue);
  }

  #newlySetUp(): WorkerQueue[] {
    const done = this.#loop.state.queues.filter((queue) => queue.wasEmpty && queue.upkeep?.isDone !== false);
    const names = new Set(done.map(({ name }) => name));
    return [...this.#unknown].filter(({ handler }) => names.has(handler.queue.name));
  }
}
