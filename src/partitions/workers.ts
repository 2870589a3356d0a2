/**
 * Runs a long-lived worker in each partition, and keeps trying those that are down.
 *
 * @module
 */

import type { WorkerDefinition } from "../define/worker.ts";
import { isEddyError } from "../errors.ts";
import type { LogSink } from "../log.ts";
import type { Platform } from "../platform.ts";
import { asError, brokerBackoffMs, sleep } from "../util/async.ts";
import { Events } from "../worker/events.ts";
import type { RunningWorker } from "../worker/worker.ts";
import { listenerIn } from "./definition.ts";
import type { Verify } from "./list_check.ts";

export interface WorkersDeps {
  readonly definition: WorkerDefinition;
  readonly verify: Verify;
  readonly platform: Platform;
  readonly log: LogSink;
  /** True to keep trying even if no partition can be reached at the start. */
  readonly waits?: boolean;
  /** Stops all workers, also while they start. */
  readonly signal?: AbortSignal;
}

/**
 * Returns one worker that stands for those of all partitions, once each has started or failed. A fault of a
 * broker affects only its partition. Any other error, such as a different list, stops all.
 */
export async function startWorkers(
  names: readonly string[],
  start: (name: string) => Promise<RunningWorker>,
  { definition, verify, platform, log, waits = false, signal }: WorkersDeps,
): Promise<RunningWorker> {
  const running = new Map<string, RunningWorker>();
  const events = new Events();
  const stopping = new AbortController();
  const stopAll = (reason = "stop was called"): void => {
    stopping.abort(reason);
    for (const worker of running.values()) void worker.stop(reason);
  };
  const firstErrors = names.map(() => Promise.withResolvers<unknown>());
  const faults: unknown[] = [];

  const keepRunning = async (partition: string, index: number): Promise<void> => {
    for (let failures = 1; !stopping.signal.aborted; failures += 1) {
      try {
        await verify(partition);
        if (stopping.signal.aborted) break;
        const worker = await start(partition);
        running.set(partition, worker);
        worker.on(listenerIn(partition, (event) => events.emit(event)));
        firstErrors[index]?.resolve(undefined);
        if (stopping.signal.aborted) void worker.stop(stopping.signal.reason);
        await worker.done;
        // It may have been replaced after a reload, and then the others have been too.
        stopping.abort("the worker has stopped");
      } catch (error) {
        running.delete(partition);
        if (isOfBroker(error)) {
          const retryInMs = brokerBackoffMs(failures, platform.random());
          log("error", "The partition cannot be used; retrying", {
            partition,
            error: asError(error).message,
            retryInMs,
          });
          firstErrors[index]?.resolve(error);
          await sleep(platform, retryInMs, stopping.signal);
        } else {
          faults.push(error);
          stopAll(`partition ${partition} cannot be used`);
        }
      }
    }
    firstErrors[index]?.resolve(undefined);
  };

  const onAbort = (): void => stopAll(String(signal?.reason));
  if (signal?.aborted) onAbort();
  signal?.addEventListener("abort", onAbort);
  const ended = Promise.all(names.map(keepRunning)).then(() => signal?.removeEventListener("abort", onAbort));
  const done = ended.then(() => (faults.length > 0 ? Promise.reject(faults[0]) : undefined));
  // If the caller ignores `done`, its rejection must not end the process.
  done.catch(() => {});
  const errors = await Promise.all(firstErrors.map(({ promise }) => promise));
  if (!waits && !errors.includes(undefined)) {
    faults.push(errors[0]);
    stopAll();
  }
  if (faults.length > 0) await done;
  return {
    definition,
    done,
    stop(reason) {
      stopAll(reason);
      return ended;
    },
    stats: () =>
      names.flatMap((partition) =>
        (running.get(partition)?.stats() ?? []).map((one) => ({ ...one, partition })),
      ),
    on: (listener) => events.on(listener),
  };
}

function isOfBroker(error: unknown): boolean {
  return isEddyError(error) && error.code.startsWith("broker-");
}
