/**
 * Warns of a queue whose handler is not in `queues`. Its jobs would wait unnoticed.
 *
 * @module
 */
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { consoleLog } from "../../platform/shared/console_log.ts";

export type QueueCheck = (queue: { readonly name: string }) => void;

/** Returns a function that checks each queue once. A queue without a handler is meant for another worker. */
export function undeclaredHandlerCheck(worker: () => WorkerDefinition): QueueCheck {
  const check = undeclaredQueueCheck(worker);
  return (queue) => {
    if ("callback" in queue) check(queue);
  };
}

/** Returns a worker whose handlers check the queues that they enqueue to. */
export function withUndeclaredCheck(
  worker: WorkerDefinition,
  warnIfUndeclared: QueueCheck,
): WorkerDefinition {
  const queues = worker.queues.map((queue) => ({
    ...queue,
    options: { ...queue.options, warnIfUndeclared },
  }));
  return { ...worker, queues };
}

/** Returns a function that warns once of each queue that the worker does not serve. */
export function undeclaredQueueCheck(worker: () => WorkerDefinition): QueueCheck {
  const checked = new Set<string>();
  return (queue) => {
    if (checked.has(queue.name)) return;
    checked.add(queue.name);
    try {
      const { queues, log = consoleLog } = worker();
      if (queues.some(({ handler }) => handler.queue.name === queue.name)) return;
      log(
        "warn",
        "This app does not run the queue's handler. Add it to queues, unless another worker has it",
        {
          queue: queue.name,
        },
      );
    } catch {
      // An app that only enqueues has no worker.
    }
  };
}
