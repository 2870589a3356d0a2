/**
 * Lets a worker's definition carry an event listener, so that every worker and drain of it calls that.
 *
 * @module
 */
import type { WorkerDefinition } from "../define/worker.ts";
import { type EventListener, Events } from "./events.ts";

export interface WithListeners extends WorkerDefinition {
  readonly listeners?: readonly EventListener[];
}

/** Returns the definition with one more listener. */
export function withListener(definition: WithListeners, on: EventListener | undefined): WithListeners {
  return on === undefined ? definition : { ...definition, listeners: [...(definition.listeners ?? []), on] };
}

/** Returns the events of a new worker or drain. They reach the definition's listeners, and then `on`. */
export function eventsOf(definition: WorkerDefinition, on: EventListener | undefined): Events {
  const events = new Events();
  for (const listener of withListener(definition, on).listeners ?? []) events.on(listener);
  return events;
}
