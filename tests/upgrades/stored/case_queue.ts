/**
 * The queue of one case, as one version of Eddy uses it. Runs on Bun and in workerd.
 *
 * @module
 */
import { that } from "../../../adapters/conformance/assert.ts";
import type * as Ai from "../../../src/integrations/ai/mod.ts";
import type * as Scheduling from "../../../src/schedules/mod.ts";
import type * as Eddy from "./today.ts";

/** The code of a release, or today's. Today's types stand for both. */
export interface Version {
  readonly eddy: typeof Eddy;
  readonly schedules: typeof Scheduling | undefined;
  readonly ai: typeof Ai | undefined;
  readonly broker: Eddy.Broker;
  readonly platform: Eddy.Platform;
  /** True before 0.3.0, whose options had names such as `delayMs`. */
  readonly lacksDurations?: boolean;
}

const DURATIONS = ["delay", "expires", "dedupeWindow", "for"];

/** Returns options with the names that the version has for their durations. */
export function spelled<T extends object>(
  { lacksDurations }: Pick<Version, "lacksDurations">,
  options: T,
): T {
  const nameOf = (name: string) => (lacksDurations && DURATIONS.includes(name) ? `${name}Ms` : name);
  return Object.fromEntries(Object.entries(options).map(([name, value]) => [nameOf(name), value])) as T;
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
  readonly deps: { broker: Eddy.Broker; platform: Eddy.Platform };
  readonly definition: Eddy.QueueDefinition;
  readonly producer: Eddy.Producer;

  constructor(version: Version, name: string, codec: Eddy.Codec = "json") {
    const { eddy, broker, platform } = version;
    this.version = version;
    this.deps = { broker, platform };
    this.definition = eddy.queue(name, spelled(version, { codec, dedupeWindow: DAY_MS }));
    this.producer = new eddy.Producer({ ...this.deps, requestTimeoutMs: SETTINGS.requestTimeoutMs });
  }

  get schedules(): Eddy.Schedules {
    const { Schedules } = { ...this.version.eddy, ...this.version.schedules };
    return new Schedules(this.deps);
  }

  enqueue(body: unknown, options: Eddy.EnqueueOptions = {}): Promise<Eddy.Enqueued> {
    return this.producer.enqueue(this.definition, body, spelled(this.version, options));
  }

  /** Opens the queue without a worker. */
  async open(settings: Partial<Eddy.QueueSettings> = {}): Promise<Eddy.BrokerQueue> {
    const queue = this.version.broker.queue(this.definition.name, { ...SETTINGS, ...settings });
    await queue.open();
    return queue;
  }

  /** Drains the queue, and again until so many jobs have run, or a condition holds. Returns all jobs that ran. */
  async run(
    until: number | (() => Promise<boolean>),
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
      if (typeof until === "number" ? ran.length >= until : await until()) return ran;
      await pause(deadline, `${ran.length} jobs ran, and it still waits for ${until}`);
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

/** Returns a broker that sends no more requests after the signal, like that of a killed process. */
export function cutOff(broker: Eddy.Broker, signal: AbortSignal): Eddy.Broker {
  const cut = <T extends object>(target: T): T =>
    new Proxy(target, {
      get(_, name) {
        const value: unknown = Reflect.get(target, name);
        if (typeof value !== "function") return value;
        return (...args: unknown[]) => {
          const isRequest = ["claim", "exchange", "settle", "renew", "abandon"].includes(String(name));
          if (isRequest && signal.aborted) return Promise.reject(new Error("The worker is dead"));
          return name === "queue" ? cut(value.apply(target, args)) : value.apply(target, args);
        };
      },
    });
  return cut(broker);
}

export async function pause(deadline: number, failure: string): Promise<void> {
  that(Date.now() < deadline, failure);
  await new Promise((resolve) => setTimeout(resolve, 200));
}
