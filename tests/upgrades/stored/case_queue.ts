/**
 * The queue of one case, as one version of Eddy uses it. Runs on Bun and in workerd.
 *
 * @module
 */
import { that } from "../../../adapters/conformance/assert.ts";
import type * as Ai from "../../../src/integrations/ai/mod.ts";
import type * as Eddy from "../../../src/mod.ts";
import type * as Schedules from "../../../src/schedules/mod.ts";

/** The code of a release, or today's. Today's types describe both, because the API only grows. */
export interface Version {
  readonly eddy: typeof Eddy;
  readonly schedules: typeof Schedules | undefined;
  readonly ai: typeof Ai | undefined;
  readonly broker: Eddy.Broker;
  readonly platform: Eddy.Platform;
}

/** True from 0.5.0 on. That release also added `counts`. */
export function derivesKeys({ eddy }: Version): boolean {
  return "counts" in eddy.Producer.prototype;
}

/** Longer than any test. */
export const DAY_MS = 86_400_000;
export const PATIENCE_MS = 60_000;

export const SETTINGS: Eddy.QueueSettings = {
  leaseMs: 30_000,
  requestTimeoutMs: 30_000,
  dedupeWindowMs: DAY_MS,
};

export class CaseQueue {
  readonly version: Version;
  readonly deps: Eddy.ProducerDeps;
  readonly definition: Eddy.QueueDefinition;
  readonly producer: Eddy.Producer;

  constructor(version: Version, name: string, codec: Eddy.Codec = "json") {
    const { eddy, broker, platform } = version;
    this.version = version;
    this.deps = { broker, platform };
    this.definition = eddy.queue(name, { codec, dedupeWindowMs: DAY_MS } as Eddy.QueueOptions<unknown>);
    this.producer = new eddy.Producer({ ...this.deps, requestTimeoutMs: SETTINGS.requestTimeoutMs });
  }

  enqueue(body: unknown, options?: Eddy.EnqueueOptions): Promise<Eddy.Enqueued> {
    return this.producer.enqueue(this.definition, body, options);
  }

  /** Opens the queue without a worker. */
  async open(settings: Partial<Eddy.QueueSettings> = {}): Promise<Eddy.BrokerQueue> {
    const queue = this.version.broker.queue(this.definition.name, { ...SETTINGS, ...settings });
    await queue.open();
    return queue;
  }

  /** Drains the queue, and again until at least `count` jobs have run. Returns all jobs that ran. */
  async run(
    count: number,
    handler: Eddy.Handler<unknown> = () => {},
    options: Eddy.HandlerOptions = {},
    workerOptions: Eddy.WorkerOptions = {},
  ): Promise<Eddy.Job<unknown>[]> {
    const { eddy } = this.version;
    const ran: Eddy.Job<unknown>[] = [];
    const record: Eddy.Handler<unknown> = (job) => {
      ran.push(job);
      return handler(job);
    };
    const queues = [this.definition.handle(record, { concurrency: 1, ...options })];
    const worker = eddy.defineWorker({ queues, ...workerOptions });
    const deadline = Date.now() + PATIENCE_MS;
    for (;;) {
      await eddy.drain(worker, { ...this.deps, log: () => {} });
      if (ran.length >= count) return ran;
      await pause(deadline, `Only ${ran.length} of ${count} jobs ran`);
    }
  }
}

/** Waits for a job and claims it. Lease ids are random, because two processes use the queue. */
export async function claimOne(queue: Eddy.BrokerQueue): Promise<readonly Eddy.Delivery[]> {
  const deadline = Date.now() + PATIENCE_MS;
  for (;;) {
    const { deliveries } = await queue.claim({ leaseId: crypto.randomUUID(), max: 1, waitMs: 20_000 });
    if (deliveries.length > 0) return deliveries;
    await pause(deadline, "No job became ready");
  }
}

export async function pause(deadline: number, failure: string): Promise<void> {
  that(Date.now() < deadline, failure);
  await new Promise((resolve) => setTimeout(resolve, 200));
}
