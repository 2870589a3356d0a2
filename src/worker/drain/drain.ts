/**
 * A drain: a worker that stops on its own. It runs jobs until the queues are empty or its budget is used up,
 * settles them, releases those that did not start, and reports.
 *
 * @module
 */

import type { WorkerDefinition } from "../../define/worker.ts";
import { BrokerError, BrokerRefusedError, WorkerStoppedError } from "../../errors.ts";
import { OutOfBudgetError } from "../../job/running/job_budget.ts";
import { DrainBudget, NOTHING_SPENT } from "../../loop/budget/budget.ts";
import { isLimitInDoubt } from "../../loop/budget/waiting.ts";
import { ClaimSize } from "../../loop/claim_size.ts";
import { WorkerLoop } from "../../loop/loop.ts";
import type { QueueState } from "../../loop/state.ts";
import type { InContext, Platform } from "../../platform.ts";
import type { Events } from "../events.ts";
import { eventsOf } from "../listeners.ts";
import type { WorkerLoopDeps } from "../queue_setup.ts";
import { IdleQueues } from "./idle_queues.ts";
import { Lingering } from "./lingering.ts";
import { type DrainDeps, type HostOptions, resolveOptions } from "./options.ts";
import { recordEnd } from "./record_end.ts";
import { buildReport, type DrainReport } from "./report.ts";
import { Turns } from "./turns.ts";

export type { DrainEnd } from "../../job/running/job_budget.ts";
export type { BudgetOptions, DrainDeps, HostOptions } from "./options.ts";
export type { DrainReport } from "./report.ts";

/** A drain gives up on a broker after this many failed requests in a row. */
const MAX_FAILURES = 6;

/**
 * Drains queues within a budget.
 *
 * @example
 * ```ts
 * const report = await drain(worker, { broker, platform, budget: { maxMs: 20_000 } });
 * ```
 *
 * @throws {InvalidOptionError} if an option is unknown or cannot be used.
 * @throws {RangeError} if the budget has no room for a single job, or if a queue is unknown.
 * @throws {BrokerRefusedError | BrokerError} if the broker cannot be used or fails again and again.
 */
export function drain(definition: WorkerDefinition, deps: DrainDeps): Promise<DrainReport> {
  return hostedDrain(definition, deps, {});
}

/** Like {@linkcode drain}, with the options of a host. */
export async function hostedDrain(
  definition: WorkerDefinition,
  deps: DrainDeps,
  host: HostOptions,
): Promise<DrainReport> {
  const { spent = NOTHING_SPENT, isBackground = false } = host;
  const { queues, limits } = resolveOptions(definition, deps, spent);
  const { broker, platform } = deps;
  const budget = new DrainBudget(platform, broker, { ...limits, isBackground }, spent);
  const inEmptyContext = platform.emptyContext && (await platform.emptyContext());
  const log = definition.log ?? deps.log ?? platform.log;
  const events = eventsOf(definition, deps.on, { platform, log, inContext: inEmptyContext, budget });
  try {
    return await runDrain(definition, deps, host, { queues, limits, budget, events, inEmptyContext });
  } catch (error) {
    if (error instanceof BrokerError) events.errors?.storeFailed(error, error instanceof BrokerRefusedError);
    throw error;
  } finally {
    if (events.errors) await events.errors.flush(budget.overAt - platform.now());
    budget.close();
  }
}

interface DrainParts extends ReturnType<typeof resolveOptions> {
  readonly budget: DrainBudget;
  readonly events: Events;
  readonly inEmptyContext: InContext | undefined;
}

async function runDrain(
  definition: WorkerDefinition,
  deps: DrainDeps,
  {
    mayRunAlone = true,
    countsLeft = true,
    onStart,
    isBackground: _,
    lingerMs,
    spent = NOTHING_SPENT,
    ...forLoop
  }: HostOptions,
  { queues, limits, budget, events, inEmptyContext }: DrainParts,
): Promise<DrainReport> {
  const { broker, platform, signal } = deps;
  let failure: Error | undefined;
  let failures = 0;
  /** The queue of the last job that has ended, until the other queues were polled after it. */
  let lastEnded: string | undefined;
  const lingering = new Lingering(platform, lingerMs ?? limits.maxWaitMs);
  events.on((event) => {
    lingering.hear(event);
    if (event.type === "claimed") failures = 0;
    if (event.type === "finished") lastEnded = event.queue;
    if (event.type === "finished" && event.waiting) budget.countStep();
    if (event.type !== "brokerError") return;
    if (platform.requestMeter?.isLimitError(event.error)) return budget.hitRequestLimit(true);
    if (event.retryInMs === undefined) return;
    failures += 1;
    if (failures >= MAX_FAILURES) failure ??= event.error;
  });

  const loopDeps = {
    ...forLoop,
    broker,
    platform,
    events,
    log: definition.log ?? deps.log ?? platform.log,
    around: definition.around,
    schedules: definition.schedules,
    queues,
    maxHeldBytes: definition.maxHeldBytes,
    history: definition.history !== false,
    refused: (error) => {
      failure ??= error;
    },
    claimSize: ClaimSize,
    budget,
  } satisfies WorkerLoopDeps;
  const loop = new WorkerLoop(loopDeps);
  loop.state.inEmptyContext = inEmptyContext;
  const idle = new IdleQueues(loopDeps, loop);
  await idle.start();
  const turns = new Turns(loopDeps, loop, idle.wanted);
  const moreRequests = await turns.openFirst(limits, spent.requests);
  budget.opened(loop.state.queues, moreRequests);
  if (mayRunAlone) budget.whole.choose(loop.state.queues, () => platform.random());

  const graceMs = () => Math.max(0, Math.min(definition.graceMs, budget.workEndsAt - platform.now()));
  // Stops synchronously, so that no other handler starts after one has aborted the signal.
  const onAbort = () => {
    const reason = typeof signal?.reason === "string" ? signal.reason : "its signal was aborted";
    events.emit({ type: "stopping", reason, running: loop.running, graceMs: graceMs() });
    loop.beginStop(graceMs());
  };
  signal?.addEventListener("abort", onAbort);
  let isOutOfTime: boolean;
  try {
    // The loop claims and runs jobs from here on. It asks the budget before each step.
    if (signal?.aborted !== true) await loop.start();
    onStart?.((until) => {
      if (until !== undefined && loop.state.phase === "running") {
        budget.extendTo(until);
        for (const queue of loop.state.queues)
          if (queue.stoppedTaking === "time") queue.stoppedTaking = undefined;
      }
      idle.pollSoon();
      loop.poll(loop.state.queues.map(({ name }) => name));
    });
    const isEnded = () => failure !== undefined || signal?.aborted === true;
    const isOver = () =>
      isEnded() ||
      (loop.state.queues.every((queue) => queue.stoppedTaking !== undefined && queue.isIdle) &&
        !turns.isOpening &&
        !turns.hasRoom &&
        idle.isSettled);
    let lateMs = await untilWorkEnds(loop, turns, idle, budget, platform, isOver);
    while (!isEnded() && platform.now() < budget.workEndsAt) {
      if (lastEnded !== undefined && forLoop.watch === undefined) {
        // Handlers may have enqueued through a producer. A job's own verdict has usually brought a claim.
        const stale = loop.state.queues.filter(({ name, can }) => name !== lastEnded || !can.exchanges);
        lastEnded = undefined;
        loop.poll(stale.map(({ name }) => name));
      } else if (lingering.until !== undefined)
        await loop.until(Math.min(lingering.until ?? 0, budget.workEndsAt), () => isEnded() || !isOver());
      else break;
      lateMs = await untilWorkEnds(loop, turns, idle, budget, platform, isOver);
    }
    isOutOfTime = !isOver();
    // Handlers get half of the reserve to react to their signal. The other half is for the last verdicts. A
    // drain without a time limit has no reserve.
    const abortWaitMs =
      budget.overAt === Number.POSITIVE_INFINITY ? definition.abortWaitMs : budget.reserve.ms / 2;
    await loop.stop(
      isOutOfTime ? new OutOfBudgetError("time") : new WorkerStoppedError("the drain is over"),
      {
        graceMs: signal?.aborted ? graceMs() : 0,
        abortWaitMs: Math.min(definition.abortWaitMs, abortWaitMs),
        settleWaitMs: definition.settleWaitMs,
        overAt: budget.overAt + lateMs,
      },
    );
  } finally {
    signal?.removeEventListener("abort", onAbort);
    budget.isSettled = true;
  }
  if (failure !== undefined) throw failure;
  await turns.passOn();
  if (turns.failure !== undefined) throw turns.failure;
  // An error matters more than the sizes and the history, which could use the last requests.
  if (events.errors?.lacksRequests) await events.errors.flush(budget.overAt - platform.now());
  const unopened = loop.state.queues.length + idle.count < queues.length ? "requests" : undefined;
  const cause = isOutOfTime ? "time" : signal?.aborted ? "signal" : unopened;
  const report = await buildReport(loop, { ...loopDeps, countsLeft, idle }, cause);
  return await recordEnd(loop.recorders, report, budget, platform);
}

/**
 * Waits until the drain is over or its handlers' deadline has come. That deadline moves with the broker's
 * latency. Meanwhile, opens the queues whose turn has come or that got jobs.
 *
 * @returns The milliseconds by which a busy handler made the drain miss that deadline.
 */
async function untilWorkEnds(
  loop: WorkerLoop,
  turns: Turns,
  idle: IdleQueues,
  budget: DrainBudget,
  platform: Platform,
  isOver: () => boolean,
): Promise<number> {
  for (;;) {
    const { workEndsAt } = budget;
    const { pollAt } = idle;
    await loop.until(
      Math.min(workEndsAt, pollAt),
      () =>
        isOver() ||
        turns.hasRoom ||
        idle.pollAt !== pollAt ||
        loop.state.queues.some(isLimitInDoubt) ||
        budget.workEndsAt !== workEndsAt,
    );
    const lateMs = Math.max(0, platform.now() - workEndsAt);
    if (isOver() || platform.now() >= budget.workEndsAt) return lateMs;
    if (turns.hasRoom) void turns.openNext();
    if (idle.pollAt <= platform.now()) void idle.poll();
    for (const queue of loop.state.queues.filter(isLimitInDoubt)) void checkBacklog(loop, queue, budget);
  }
}

/** Asks the broker whether a queue that seems empty has jobs behind its rate limit. Never rejects. */
async function checkBacklog(loop: WorkerLoop, queue: QueueState, budget: DrainBudget): Promise<void> {
  queue.hasBacklog = true;
  // The broker may need a second request to load its script.
  if (!budget.hasRequests(budget.isRemote ? 2 + budget.reserve.requests : 0)) return;
  try {
    const sizes = await loop.brokerQueues.find(({ name }) => name === queue.name)?.sizes?.();
    queue.hasBacklog = sizes?.ready !== 0;
  } catch {
    // Assume a backlog. A needless wait does less harm than leaving jobs behind.
  }
  loop.poll([]);
}
