/** Programs that read results, or stand in for what returns them. */

import type { TestWorker } from "../../../../runtimes/testing.ts";
import type { Client } from "../../../../src/http/clients/client.ts";
import { TracingProducer } from "../../../../src/integrations/telemetry/opentelemetry.ts";
import {
  type Enqueued,
  Producer,
  type QueueDefinition,
  type QueueName,
  type QueueRef,
  queue,
  type ResultOptions,
} from "../../../../src/mod.ts";
import { every } from "../../../../src/schedules/mod.ts";

export async function resultOf<Result>(producer: Producer, of: QueueName, id: string): Promise<Result> {
  return (await producer.result(of, id)) as Result;
}

export function remoteResult<Result>(client: Client, id: string): Promise<Result> {
  return client.result("images", id) as Promise<Result>;
}

export async function size(producer: Producer, id: string): Promise<number> {
  return ((await producer.result(queue<string>("images"), id)) as { size: number }).size;
}

export const fakeProducer: Pick<Producer, "result"> = { result: async () => ({ size: 1 }) };
export const fakeClient: Pick<Client, "result"> = { result: async () => ({ size: 1 }) };

export class PatientProducer extends Producer {
  override result(of: QueueName, id: string, options?: ResultOptions): Promise<unknown> {
    return super.result(of, id, { timeoutMs: 60_000, ...options });
  }
}

export class CountingProducer extends TracingProducer {
  count = 0;

  override enqueueMany<Input>(
    to: QueueRef<Input>,
    jobs: readonly { body: Input }[],
  ): Promise<readonly Enqueued[]> {
    this.count += jobs.length;
    return super.enqueueMany(to, jobs);
  }
}

export function enqueueAll<Input>(jobs: TestWorker, to: QueueDefinition<unknown, Input>, bodies: Input[]) {
  return Promise.all(bodies.map((body) => jobs.enqueue(to, body)));
}

export function tick(interval: Parameters<typeof every>[1]) {
  return every("tick", interval, queue<null>("ticks"), null);
}
