/**
 * Lets an object add the schedules of its worker only once. Otherwise each of its many drains would do it.
 *
 * @module
 */
import type { RecordSummary } from "../../../../src/broker.ts";
import type { WorkerDefinition } from "../../../../src/define/worker.ts";

export class SchedulesOnce {
  readonly #added = new Set<string>();

  /**
   * Returns in how many milliseconds a queue's schedules need a drain. After a deploy, the Worker only updates
   * the queues that declare some. So the object has to remove the last ones itself.
   */
  dueMs(
    { schedules }: WorkerDefinition,
    queue: string,
    { version, dueInMs }: RecordSummary,
  ): number | undefined {
    if (schedules === undefined) return undefined;
    return version !== undefined && !this.#added.has(queue) && schedules.hasLeftovers(queue, version)
      ? 0
      : dueInMs;
  }

  /** Returns the worker. In queues that have their schedules, it restores none that a user deleted. */
  of(definition: WorkerDefinition): WorkerDefinition {
    const { schedules } = definition;
    if (schedules === undefined) return definition;
    const keep: typeof schedules.keep = (queue, context, requestTimeoutMs) => {
      const isRepeated = this.#added.has(queue.name);
      this.#added.add(queue.name);
      return schedules.keep(queue, { ...context, isRepeated }, requestTimeoutMs);
    };
    return { ...definition, schedules: { ...schedules, keep } };
  }
}
