/**
 * Says which object of `EDDY_DRAINS` runs which queues. Pure.
 *
 * A queue in the option `objects` has its own, and the other queues share one. Pokes go to a queue's first
 * object. A full object pokes up to two further ones, so 250 are reached through eight nested calls.
 *
 * @module
 */
import type { WorkerDefinition } from "../../../../src/define/worker.ts";
import type { Settings } from "../../options/options.ts";

type Layout = Pick<Settings, "objects" | "locationHint" | "partition">;

export interface Role {
  /** Undefined for the shared object. */
  readonly queue?: string | undefined;
  /** The object's place among those of its queue, from 0. */
  readonly index: number;
}

export const SHARED: Role = { index: 0 };

/** Returns a name that no queue can have. An object never moves, so each region needs its own names. */
export function objectName(
  { partition = "", locationHint }: Partial<Layout>,
  { queue, index }: Role,
): string {
  return `eddy drains ${partition}${queue ? ` ${queue} ${index}` : ""}${locationHint ? ` @${locationHint}` : ""}`;
}

export function allRoles({ objects }: Layout): Role[] {
  const own = [...objects].flatMap(([queue, length]) =>
    Array.from({ length }, (_, index) => ({ queue, index })),
  );
  return [SHARED, ...own];
}

/** Returns the object that gets the pokes for a queue. */
export function firstRole({ objects }: Layout, queue: string): Role {
  return objects.has(queue) ? { queue, index: 0 } : SHARED;
}

/** Returns the objects that together get the pokes for all queues. */
export function firstRoles({ objects }: Layout): Role[] {
  return [SHARED, ...[...objects.keys()].map((queue) => ({ queue, index: 0 }))];
}

/** Returns the objects that this one pokes while it is full. */
export function nextRoles({ objects }: Layout, { queue = "", index }: Role): Role[] {
  const next = [2 * index, 2 * index + 1].filter((one) => one > 0 && one < (objects.get(queue) ?? 1));
  return next.map((one) => ({ queue, index: one }));
}

/** Returns the names of the queues that these objects run. */
export function queuesOf(layout: Layout, roles: readonly Role[], { queues }: WorkerDefinition): string[] {
  const names = queues.map(({ handler }) => handler.queue.name);
  return names.filter((name) => roles.some(({ queue }) => queue === firstRole(layout, name).queue));
}

/** Returns the worker with the slots that each queue has in its object with this index. */
export function withSlotsOf(
  { objects }: Layout,
  index: number,
  definition: WorkerDefinition,
): WorkerDefinition {
  const queues = definition.queues.map(({ handler, options }) => {
    const count = objects.get(handler.queue.name) ?? 1;
    const concurrency = index < count ? Math.ceil((options.concurrency - index) / count) : 0;
    return { handler, options: { ...options, concurrency, totalConcurrency: options.concurrency } };
  });
  return { ...definition, queues };
}
