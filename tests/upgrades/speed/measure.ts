/**
 * Runs a mix on the simulated clock, with any version of Eddy since 0.7.0.
 *
 * @module
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { join } from "node:path";
import { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import { Dice } from "../../explore/simulation/dice.ts";
import { FaultyBroker } from "../../support/faulty_broker.ts";
import { type Actions, BATCH_SHAPES, type Mix, type MixedQueue, SHAPES } from "./mixes.ts";

/** A worker has no limits. Both kinds of drain have the six connections of Workers. */
const RUNNERS = ["worker", "bounded", "lasting"] as const;
/** Each figure is the sum of this many rounds with other random times. One round is too much a matter of luck. */
const ROUNDS = 4;
const ROUND_TRIP_MS = 10;
const MODULES = [
  "adapters/memory.ts",
  "runtimes/app/mod.ts",
  "src/worker/worker.ts",
  "src/worker/drain/drain.ts",
];

export interface QueueFigures {
  /** The time from the enqueue until the last job has succeeded. */
  readonly ms: number;
  readonly failed: number;
  /** Under a rate, the most jobs whose first requests left within 900 ms. */
  readonly burst: number;
  /** Those to the broker and to services. */
  readonly requests: number;
}

/** The keys are like `seed 1, lasting, quick`. */
export type Figures = Record<string, QueueFigures>;

/** Returns the figures of the version in this folder. */
export async function measure(root: string, mix: Mix): Promise<Figures> {
  const eddy = Object.assign({}, ...(await Promise.all(MODULES.map((path) => import(join(root, path))))));
  const figures: Figures = {};
  for (const runner of RUNNERS)
    for (let round = 1; round <= ROUNDS; round++)
      for (const [name, ofRound] of await run(eddy, mix, runner, round)) {
        const key = `${mix.name}, ${runner}, ${name}`;
        figures[key] ??= { ms: 0, failed: 0, burst: 0, requests: 0 };
        for (const figure in ofRound) figures[key][figure] += ofRound[figure];
      }
  return figures;
}

async function run(eddy, mix: Mix, runner: string, seed: number): Promise<[string, QueueFigures][]> {
  const platform = new SimulatedPlatform({ seed, limits: runner === "worker" ? {} : { connections: 6 } });
  const meter = new AsyncLocalStorage();
  if (runner !== "worker")
    platform.requestMeter = { intercept: meter.run.bind(meter), isLimitError: () => false };
  if (runner === "lasting") platform.renewal = { shared: { used: 0, spend() {} }, async renew() {} };
  const engine = new eddy.MemoryBroker({ now: () => platform.now(), wallNow: () => platform.wallNow() });
  const broker = new FaultyBroker({ platform, engine, roundTripMs: ROUND_TRIP_MS });
  const backlogs = mix.queues.map((plan) => new Backlog(`${mix.name} ${seed}`, plan, platform, meter));
  const queues = backlogs.map(({ plan: { shape, batchSize, concurrency, perSecond }, handle }) => {
    const options = {
      concurrency,
      maxAttempts: 100,
      backoff: () => 1_000,
      ...(perSecond && { limits: { rate: { jobs: perSecond, per: "1s" } } }),
    };
    return batchSize
      ? eddy.queue(shape).handleBatch(handle, { ...options, batchSize })
      : eddy.queue(shape).handle((job) => handle([job]), options);
  });
  const worker = eddy.createJobs({ queues, log() {} }).worker();

  let poke = null;
  for (const { plan } of backlogs) platform.setTimer(plan.at, () => fill(engine, plan).then(() => poke?.()));
  await platform.pass(0);
  const isDone = () => backlogs.every(({ succeeded, plan }) => succeeded.size === plan.jobs);
  const work = async () => {
    const running = await eddy.launchWorker(worker, { broker, platform });
    while (!isDone()) await platform.sleep(100);
    await running.stop();
  };
  const drain = async () => {
    const budget = { maxTime: 900_000, ...(runner === "bounded" && { maxRequests: mix.maxRequests }) };
    const host = runner === "lasting" ? { onStart: (poll) => (poke = poll) } : {};
    while (!isDone()) {
      await eddy.hostedDrain(worker, { broker, platform, budget }, host);
      poke = null;
      await platform.sleep(1_000);
    }
  };
  await platform.run(runner === "worker" ? work() : drain());
  return backlogs.map((backlog) => [backlog.plan.shape, backlog.figures(broker)]);
}

async function fill(engine, { shape, jobs }: MixedQueue): Promise<void> {
  const queue = engine.queue(shape, { leaseMs: 30_000, requestTimeoutMs: 1_000, dedupeWindowMs: 600_000 });
  await queue.open();
  const job = { body: "null", headers: {}, priority: "normal", delayMs: 0, dedupe: false };
  await queue.enqueue(
    shape,
    Array.from({ length: jobs }, (_, index) => ({ ...job, id: `${shape}-${index}` })),
  );
}

/** The handler of one queue, which counts its figures. */
class Backlog {
  readonly plan: MixedQueue;
  readonly succeeded = new Set<string>();
  readonly #round: string;
  readonly #platform: SimulatedPlatform;
  readonly #meter;
  /** When each attempt's first request left. */
  readonly #firstSentAt = new Map<object, number>();
  #attempts = 0;
  #requests = 0;
  #endedAt = 0;

  constructor(round: string, plan: MixedQueue, platform: SimulatedPlatform, meter) {
    this.#round = round;
    this.plan = plan;
    this.#platform = platform;
    this.#meter = meter;
  }

  readonly handle = async (jobs): Promise<void> => {
    const { shape } = this.plan;
    this.#attempts += jobs.length;
    await (BATCH_SHAPES[shape] ?? SHAPES[shape][1])(this.#actionsOf(jobs[0]), jobs.length);
    for (const { id } of jobs) this.succeeded.add(id);
    this.#endedAt = this.#platform.now();
  };

  #actionsOf(job): Actions {
    const dice = new Dice(0, `${this.#round} ${job.id}`);
    const about = (ms) => dice.whole(ms / 2, 1.5 * ms);
    const intercept = this.#meter.getStore() ?? ((send, ...request) => send(...request));
    // Retries can keep each other failing for ever, and each mix has to end.
    const patienceMs = job.attempt <= 20 ? this.plan.patienceMs : undefined;
    return {
      call: (ms) => this.#request(job, intercept, about(ms), patienceMs),
      wait: (ms) => this.#platform.sleep(about(ms)),
      enqueue: () => this.#request(job, intercept.toBroker ?? intercept, ROUND_TRIP_MS),
      chance: (share) => dice.chance(share),
    };
  }

  #request(job, intercept, ms: number, patienceMs?: number): Promise<Response> {
    const platform = this.#platform;
    const send = (input, init) => {
      const { signal } = init ?? input;
      this.#requests += 1;
      if (!this.#firstSentAt.has(job)) this.#firstSentAt.set(job, platform.now());
      const { promise, resolve, reject } = Promise.withResolvers();
      platform.setTimer(ms, () => resolve(new Response()));
      signal.addEventListener("abort", reject);
      return promise.finally(() => signal.removeEventListener("abort", reject));
    };
    const client = new AbortController();
    const cancel = patienceMs && platform.setTimer(ms + patienceMs, () => client.abort());
    return intercept(send, "http://127.0.0.1/", { signal: client.signal }).finally(cancel);
  }

  figures({ log }: FaultyBroker): QueueFigures {
    const { shape, jobs, at, perSecond } = this.plan;
    const sent = perSecond ? [...this.#firstSentAt.values()] : [];
    // The polls of a finished queue would only measure how long the others take.
    const toBroker = log.filter((asked) => asked.queue === shape && asked.at <= this.#endedAt);
    return {
      ms: Math.round(this.#endedAt - at),
      failed: this.#attempts - jobs,
      burst: Math.max(0, ...sent.map((from) => sent.filter((one) => one >= from && one < from + 900).length)),
      requests: this.#requests + toBroker.length,
    };
  }
}
