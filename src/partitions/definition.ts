/**
 * A worker as it runs in one partition.
 *
 * @module
 */

import type { WorkerDefinition } from "../define/worker.ts";
import type { LogSink } from "../log.ts";
import type { EventListener } from "../worker/events.ts";
import type { WithListeners } from "../worker/listeners.ts";
import type { PartitionList } from "./list.ts";

/** Its log lines and events name the partition. It declares schedules only in the first one. */
export function definitionIn(
  list: PartitionList,
  partition: string,
  definition: WithListeners,
): WorkerDefinition {
  const { log, schedules, listeners = [], onError } = definition;
  const own: WithListeners = {
    ...definition,
    log: log && logIn(partition, log),
    listeners: listeners.map((listener) => listenerIn(partition, listener)),
    onError: onError && ((error, where) => onError(error, { ...where, partition })),
    schedules: partition === list.first ? schedules : schedules?.withoutDeclared(),
  };
  return own;
}

export function logIn(partition: string, log: LogSink): LogSink {
  return (level, message, fields) => log(level, message, { partition, ...fields });
}

export function listenerIn(partition: string, listener: EventListener): EventListener {
  return (event) => listener({ ...event, partition });
}
