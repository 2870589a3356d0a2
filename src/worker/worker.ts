/**
 * Starts and stops a long-lived worker.
 *
 * @module
 */

import * as v from "valibot";
import type { Broker } from "../broker.ts";
import type { WorkerDefinition, WorkerQueue } from "../define/worker.ts";
import { WorkerStoppedError } from "../errors.ts";
import type { LogSink } from "../log.ts";
import type { QueueView } from "../loop/views.ts";
import type { Platform } from "../platform.ts";
import { asError, brokerBackoffMs, sleep } from "../util/async.ts";
import { callable, options, PORTS, validate } from "../util/validate.ts";
import type { EventListener, QueueStats } from "./events.ts";
import { HandOver } from "./hand_over.ts";
import { eventsOf, listenerIn } from "./listeners.ts";
import { SharedPolls } from "./shared_polls.ts";
import { WorkWatch } from "./work_watch.ts";
import { WorkerLoop } from "./worker_loop.ts";

export interface WorkerDeps {
  readonly broker: Broker;
  readonly platform: Platform;
  /**
   * Receives log lines, unless the definition has a `log` of its own. By default they are printed as JSON.
   * Pass `() => {}` for silence.
   */
  readonly log?: LogSink | undefined;
  /** Receives all events, from the first on. */
  readonly on?: EventListener | undefined;
}

export interface RunningWorker {
  readonly definition: WorkerDefinition;
  /**
   * Stops gracefully. Nothing is claimed or started any more. Jobs that have not started are released, which
   * uses no attempt. Running handlers get `grace`, then their aborted signal and `abortWaitMs`. Then the
   * last verdicts are sent.
   *
   * Takes at most `grace + abortWaitMs + settleWaitMs` and a second, and two more for `onError`. Later calls
   * resolve together with the first. The broker stays open.
   */
  stop(reason?: string): Promise<void>;
  /** Resolves when the worker has stopped. Rejects with `BrokerRefusedError` if the broker refused it. */
  readonly done: Promise<void>;
  stats(): readonly QueueStats[];
  /** @internal Returns the error with which the requests for this queue keep failing. */
  readonly brokerErrorOf?: (queue: string) => string | undefined;
  /** Adds an event listener. Returns a function that removes it. */
  on(listener: EventListener): () => void;
}

const DEPS = options({
  ...PORTS,
  log: v.optional(callable<LogSink>()),
  on: v.optional(callable<EventListener>()),
});

/** Starts a worker. Rejects if an option cannot work, or if the broker cannot be used. */
export async function launchWorker(definition: WorkerDefinition, deps: WorkerDeps): Promise<RunningWorker> {
  validate(DEPS, deps, "to start a worker");
  const { broker, platform } = deps;
  const inEmptyContext = platform.emptyContext && (await platform.emptyContext());
  const log = definition.log ?? deps.log ?? platform.log;
  const events = eventsOf(definition, deps.on, { platform, log, inContext: inEmptyContext });
  const done = Promise.withResolvers<void>();
  // If the caller ignores `done`, its rejection must not end the process.
  done.promise.catch(() => {});
  const { graceMs, abortWaitMs, settleWaitMs } = definition;
  let refusal: Error | undefined;
  let stopping: Promise<void> | undefined;
  const stopped = new AbortController();
  const loop = new WorkerLoop({
    broker,
    platform,
    events,
    inEmptyContext,
    log,
    around: definition.around,
    schedules: definition.schedules,
    queues: definition.queues,
    maxHeldBytes: definition.maxHeldBytes,
    history: definition.history !== false,
    watch: WorkWatch,
    handOver: HandOver,
    sharedPolls: SharedPolls,
    refused: (error) => {
      refusal ??= error;
      platform.keepAlive(stop(`refused by the broker: ${error.message}`));
    },
  });
  const stop = (reason = "stop was called"): Promise<void> => {
    stopped.abort();
    stopping ??= (async () => {
      events.emit({ type: "stopping", reason, running: loop.running, graceMs });
      await loop.stop(new WorkerStoppedError(reason), { graceMs, abortWaitMs, settleWaitMs });
      if (events.errors) await events.errors.flush();
      events.emit({ type: "stopped" });
      if (refusal === undefined) done.resolve();
      else done.reject(refusal);
    })();
    return stopping;
  };
  /** Reports a queue for which the broker's account has no room, and opens it once there is. */
  const openLater = async (queue: WorkerQueue, firstError: Error): Promise<void> => {
    const { name } = queue.handler.queue;
    let error: Error | undefined = firstError;
    for (let tries = 1; error !== undefined; tries += 1) {
      const retryInMs = brokerBackoffMs(tries, platform.random());
      events.emit({ type: "brokerError", queue: name, verb: "open", error, retryInMs });
      await sleep(platform, retryInMs, stopped.signal);
      if (stopped.signal.aborted) return;
      error = await loop.open([queue]).then((failed) => failed.get(queue), asError);
      if (stopped.signal.aborted) return;
    }
    loop.poll([name]);
  };
  const leftOut = await loop.open(definition.queues);
  if (leftOut.size > 0 && loop.state.queues.length === 0) throw leftOut.values().next().value;
  await loop.start();
  for (const [queue, error] of leftOut) platform.keepAlive(openLater(queue, error));
  const forget = platform.onReload?.(() => platform.keepAlive(stop("the code was reloaded")));
  if (forget !== undefined) done.promise.then(forget, forget);
  return {
    definition,
    stop,
    done: done.promise,
    stats: () => statsOf(loop),
    brokerErrorOf: (queue) => loop.failures.lastingError(queue),
    on: (listener) => events.on(listenerIn(inEmptyContext, listener)),
  };
}

function statsOf({ state, queueEvents }: WorkerLoop): QueueStats[] {
  return queueEvents.map(({ queue, counters }, index) => {
    const { calls, heldCount, claimSize } = state.queues[index] as QueueView;
    return {
      queue,
      ...counters,
      running: calls.size,
      held: heldCount,
      averageMs: hundredths(claimSize.averageMs),
      prefetch: claimSize.prefetch,
      roundTripMs: hundredths(claimSize.roundTripMs),
    };
  });
}

/** Rounds a time to 0.01 ms. Finer digits are the clock's noise. */
function hundredths(ms: number | undefined): number | undefined {
  return ms === undefined ? undefined : Math.round(ms * 100) / 100;
}
