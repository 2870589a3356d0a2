/**
 * Lets a worker's definition carry an event listener, so that every worker and drain of it calls that.
 *
 * @module
 */
import type { WorkerDefinition } from "../define/worker.ts";
import type { InContext } from "../platform.ts";
import { type EventListener, Events } from "./events.ts";

export interface WithListeners extends WorkerDefinition {
  readonly listeners?: readonly EventListener[];
}

/** Returns the definition with one more listener. */
export function withListener(definition: WithListeners, on: EventListener | undefined): WithListeners {
  return on === undefined ? definition : { ...definition, listeners: [...(definition.listeners ?? []), on] };
}

export function listenerIn(inContext: InContext | undefined, listener: EventListener): EventListener {
  return inContext ? (event) => inContext(() => listener(event)) : listener;
}

/** Returns the events of a new worker or drain. They reach the definition's listeners, and then `on`. */
export function eventsOf(
  definition: WorkerDefinition,
  on: EventListener | undefined,
  inContext?: InContext,
): Events {
  const events = new Events();
  for (const listener of withListener(definition, on).listeners ?? [])
    events.on(listenerIn(inContext, listener));
  return events;
}
