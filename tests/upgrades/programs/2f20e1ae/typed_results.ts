/** Programs that name the types of results. */
import type { Client } from "../../../../src/http/clients/client.ts";
import {
  type HandledQueue,
  type Job,
  type JobResult,
  Producer,
  type QueueName,
  queue,
  type ResultOptions,
  type Returning,
  type StepOptions,
  type StepResult,
} from "../../../../src/mod.ts";

const images = queue<string>("images").handle(async () => ({ size: 1, at: new Date() }));

export async function sizes(producer: Producer, client: Client, job: Job): Promise<[number, string, number]> {
  return [
    (await producer.result(images, "id")).size,
    (await client.result(images, "id")).at,
    (await job.invoke("resize", images, "sea.jpg")).size,
  ];
}

export async function call<Input, Result>(
  producer: Producer,
  to: HandledQueue<Input, Result>,
  body: Input,
): Promise<JobResult<Result>> {
  return producer.result(to, (await producer.enqueue(to, body)).id);
}

export class PatientProducer extends Producer {
  override result<Result>(
    of: QueueName & Returning<Result>,
    id: string,
    options?: ResultOptions,
  ): Promise<JobResult<Result>> {
    return super.result(of, id, { timeoutMs: 60_000, ...options });
  }
}

export function step<T>(job: Job, work: () => Promise<T>, options?: StepOptions): Promise<StepResult<T>> {
  return job.step("a", work, options);
}

export function stamp(job: Job): Promise<string> {
  return job.step("now", () => new Date());
}

export const fake: Pick<Job, "step"> = {
  step: async <T>(_: string, work: () => T | Promise<T>) => (await work()) as StepResult<T>,
};
