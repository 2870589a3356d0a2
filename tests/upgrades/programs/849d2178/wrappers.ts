/** Generic helpers around queues and producers. */
import type { IngestOptions } from "../../../../src/http/mod.ts";
import {
  type BatchHandler,
  defineWorker,
  type Enqueued,
  type EnqueueOptions,
  type Handler,
  type HandlerOptions,
  type Job,
  type Producer,
  type QueueDefinition,
  type QueueHandler,
  type QueueOptions,
  queue,
  type WorkerDefinition,
} from "../../../../src/mod.ts";

export function define<Body>(name: string, handler: Handler<Body>, options?: HandlerOptions): QueueHandler {
  return queue<Body>(name).handle(handler, options);
}

export function defineBatch<Body>(name: string, handler: BatchHandler<Body>, options: HandlerOptions) {
  return queue<Body>(name).handleBatch(handler, { ...options, batchSize: 4 });
}

export function task<Body, Result>(name: string, work: (body: Body) => Promise<Result>): QueueHandler {
  return queue<Body>(name).handle((job) => work(job.body));
}

export function syncTask<Body, Result>(to: QueueDefinition<Body>, work: (job: Job<Body>) => Result) {
  return to.handle(work);
}

export function asyncTask<Body, Result>(to: QueueDefinition<Body>, work: (body: Body) => Result) {
  return to.handle(async (job) => await work(job.body));
}

export function anyTask<Body, Work extends Handler<Body>>(to: QueueDefinition<Body>, work: Work) {
  return to.handle(work);
}

export function checked<Body, Input>(options: QueueOptions<Body, Input>): QueueDefinition<Body, Input> {
  return queue("checked", options);
}

export function send<Body, Input>(
  producer: Producer,
  to: QueueDefinition<Body, Input>,
  body: Input,
  options?: EnqueueOptions,
): Promise<Enqueued> {
  return producer.enqueue(to, body, options);
}

export type BodyOf<Queue> = Queue extends QueueDefinition<infer Body, infer _> ? Body : never;
export const body: BodyOf<ReturnType<typeof queue<string>>> = "text";

export function failing(to: QueueDefinition<string>): QueueHandler {
  return to.handle(() => {
    throw new Error("Not yet");
  });
}

export function byMode(isDry: boolean, given: QueueHandler): WorkerDefinition {
  const emails = queue<string>("emails");
  const handler = isDry ? emails.handle((job) => job.body.length) : emails.handle(async () => {});
  const queues: QueueHandler[] = [handler];
  queues.push(
    given,
    queue<number>("audits").handle(async () => {}),
  );
  return defineWorker({ queues });
}

export function ingestWith(producer: Producer, options: IngestOptions): IngestOptions {
  return { ...options, producer };
}
