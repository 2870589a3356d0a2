/** Stand-ins for an app's tests. */
import type { Enqueued, Job, Producer, QueueDefinition } from "../../../../src/mod.ts";

export const producer: Pick<Producer, "enqueue" | "enqueueMany"> = {
  enqueue: async (to) => ({ id: to.name, duplicate: false }),
  enqueueMany: async (_, jobs) => jobs.map(() => ({ id: "id", duplicate: false })),
};

export class Recorder implements Pick<Producer, "enqueue"> {
  readonly sent: unknown[] = [];

  async enqueue<Body, Input>(to: QueueDefinition<Body, Input>, body: Input): Promise<Enqueued> {
    this.sent.push([to.name, body]);
    return { id: "id", duplicate: false };
  }
}

export function jobWith<Body>(body: Body): Job<Body> {
  return { id: "id", body, attempt: 1, retry() {} } as Job<Body>;
}
