/**
 * Jobs that a release leaves halfway through their handlers. Today's code has to finish them, and must not
 * repeat a step.
 *
 * @module
 */
import { same, that } from "../../../adapters/conformance/assert.ts";
import type { Broker, HandlerOptions, Job, StepOptions } from "../../../src/mod.ts";
import { CaseQueue, DAY_MS } from "./case_queue.ts";
import type { StoredCase } from "./cases.ts";

const ID = "job";
const KEEP: HandlerOptions = { keepDone: { forMs: DAY_MS } };
const NEEDS = ["save", "signals"] as const;
const TOMORROW = { maxAttempts: 2, backoff: () => DAY_MS };

/** One version's runs of a job. */
class Run {
  /** The steps whose work has run. */
  readonly ran: string[] = [];
  readonly queue: CaseQueue;
  readonly isRelease: boolean;

  constructor(queue: CaseQueue, isRelease: boolean) {
    this.queue = queue;
    this.isRelease = isRelease;
  }

  /** A second queue, for children and follow-ups. */
  get other(): CaseQueue {
    return new CaseQueue(this.queue.version, `${this.queue.definition.name}-other`);
  }

  step(
    job: Job,
    name: string,
    work: () => unknown = () => name,
    options: StepOptions = {},
  ): Promise<unknown> {
    const record = () => {
      this.ran.push(name);
      return work();
    };
    return options.maxAttempts ? job.step(name, record, options) : job.step(name, record);
  }

  async runNow(): Promise<void> {
    await this.queue.producer.runNow(this.queue.definition, ID);
  }

  async signal(name: string, value: unknown): Promise<void> {
    same(await this.queue.producer.signal(this.queue.definition, ID, name, value), "delivered", "signal");
  }

  /** Returns what `find` shows of the job's past. */
  async details(): Promise<unknown> {
    const found = await this.queue.producer.find(this.queue.definition, ID);
    that(found !== undefined, "The job is gone");
    const { steps, waitingFor, signals, children, progress, notes, result } = found!;
    return JSON.parse(JSON.stringify({ steps, waitingFor, signals, children, progress, notes, result }));
  }
}

interface Workflow {
  handler(job: Job, run: Run): Promise<unknown>;
  /** Runs on the release, after the job's first run. `drain` runs the job again. */
  leave?(run: Run, drain: () => Promise<unknown>): Promise<unknown>;
  /** Lets the job go on under today's code. By default it ends the job's delay. */
  resume?(run: Run): Promise<unknown>;
  /** Runs when the job is done, with the result of `leave`. */
  after?(run: Run, left: unknown): Promise<void>;
  /** The steps that the release runs, and those that today's code runs. */
  readonly ran: readonly [release: string[], today: string[]];
  readonly result: unknown;
}

function workflow({ handler, leave, resume, after, ran, result }: Workflow): StoredCase {
  const drain = (run: Run) => run.queue.run(1, (job) => handler(job, run), KEEP);
  return {
    needs: NEEDS,
    async store(queue) {
      const run = new Run(queue, true);
      await queue.enqueue("body", { id: ID });
      await drain(run);
      const left = await leave?.(run, () => drain(run));
      same(run.ran, ran[0], "the release's steps");
      return { details: await run.details(), left };
    },
    async check(queue, stored) {
      const { details, left } = stored as { details: unknown; left: unknown };
      const run = new Run(queue, false);
      same(await run.details(), details, "details");
      await (resume ? resume(run) : run.runNow());
      await drain(run);
      same(run.ran, ran[1], "today's steps");
      same(await queue.producer.result(queue.definition, ID), result, "the result");
      await after?.(run, left);
    },
  };
}

function decline(): never {
  throw Object.assign(new RangeError("Declined"), { code: "declined" });
}

function described(error: unknown): unknown[] {
  const { name, message, code } = error as Error & { code: unknown };
  return [error instanceof RangeError, name, message, code];
}

/** Returns a broker that sends no more requests after the signal, like that of a killed process. */
export function cutOff(broker: Broker, signal: AbortSignal): Broker {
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

export const WORKFLOW_CASES: Readonly<Record<string, StoredCase>> = {
  replayed: workflow({
    async handler(job, run) {
      const sent = [await run.step(job, "send", () => 1), await run.step(job, "send", () => 2)];
      const both = await Promise.all([run.step(job, "left"), run.step(job, "right")]);
      const rich = await run.step(job, "rich", () => [new Map([["a", new Set([1])]]), new Date(0), 1 / 0]);
      const nothing = await run.step(job, "follow", async () => {
        await job.enqueue(run.other.definition, "follow-up");
      });
      const nested = await run.step(
        job,
        "outer",
        async () => {
          const inner = await run.step(job, "inner");
          if (run.isRelease) decline();
          return inner;
        },
        TOMORROW,
      );
      sent.push(await run.step(job, "send", () => 3));
      const [map, date, infinity] = rich as [Map<string, Set<number>>, string, number];
      return [sent, both, [...map.get("a")!], date, String(infinity), nothing, nested];
    },
    async after(run) {
      const bodies = (await run.other.run(1)).map(({ body }) => body);
      same(bodies, ["follow-up"], "follow-ups");
    },
    ran: [
      ["send", "send", "left", "right", "rich", "follow", "outer", "inner"],
      ["outer", "send"],
    ],
    result: [[1, 2, 3], ["left", "right"], [1], "1970-01-01T00:00:00.000Z", "Infinity", null, "inner"],
  }),
  caught: workflow({
    async handler(job, run) {
      const error = await run.step(job, "card", decline).catch(described);
      const paid = await run.step(job, "invoice");
      if (run.isRelease) return job.retry({ delayMs: DAY_MS });
      return [error, paid, await run.step(job, "ship"), job.attempt];
    },
    ran: [["card", "invoice"], ["ship"]],
    result: [[true, "RangeError", "Declined", "declined"], "invoice", "ship", 2],
  }),
  // The release uses the first of two attempts, so today's failure is the last.
  backoff: workflow({
    async handler(job, run) {
      await run.step(job, "reserve");
      const error = await run.step(job, "card", decline, TOMORROW).catch(described);
      return [error, await run.step(job, "invoice"), job.attempt];
    },
    ran: [
      ["reserve", "card"],
      ["card", "invoice"],
    ],
    result: [[true, "RangeError", "Declined", "declined"], "invoice", 1],
  }),
  exhausted: workflow({
    async handler(job, run) {
      const error = await run.step(job, "card", decline, TOMORROW).catch(described);
      await run.step(job, "invoice");
      await job.sleep("until paid", "1d");
      return [error, await run.step(job, "ship")];
    },
    async leave(run, drain) {
      await run.runNow();
      await drain();
    },
    ran: [["card", "card", "invoice"], ["ship"]],
    result: [[true, "RangeError", "Declined", "declined"], "ship"],
  }),
  redriven: workflow({
    async handler(job, run) {
      const paid = await run.step(job, "charge");
      const ship = () => (run.isRelease ? decline() : "shipped");
      return [paid, await run.step(job, "ship", ship, { maxAttempts: 1 })];
    },
    resume: async (run) => same(await (await run.queue.open()).redrive!({ limit: 10 }), 1, "redriven"),
    ran: [["charge", "ship"], ["ship"]],
    result: ["charge", "shipped"],
  }),
  sleeping: workflow({
    async handler(job, run) {
      await run.step(job, "welcome");
      await job.sleep("first", "1d");
      await run.step(job, "tips");
      await job.sleep("second", "2d");
      return [await run.step(job, "survey"), job.attempt];
    },
    async leave(run, drain) {
      await run.runNow();
      await drain();
    },
    ran: [["welcome", "tips"], ["survey"]],
    result: ["survey", 1],
  }),
  // One signal was received, one is awaited, and one came early.
  signalled: workflow({
    async handler(job, run) {
      const first = await job.waitFor("first");
      await run.step(job, "ask");
      const second = await job.waitFor("second", { timeout: "3d" });
      return [first, second, await job.waitFor("third"), await run.step(job, "answer")];
    },
    async leave(run, drain) {
      await run.signal("first", { by: "Ada" });
      await run.signal("third", "early");
      await drain();
    },
    resume: (run) => run.signal("second", "late"),
    ran: [["ask"], ["answer"]],
    result: [{ by: "Ada" }, "late", "early", "answer"],
  }),
  // One child has answered, and the other is halfway.
  parent: workflow({
    async handler(job, run) {
      await run.step(job, "split");
      const invoke = (body: string) => job.invoke(body, run.other.definition, body);
      return [await Promise.all([invoke("quick"), invoke("slow")]), await run.step(job, "join")];
    },
    async leave(run, drain) {
      await run.other.run(2, (job) => child(job, run));
      await drain();
    },
    async resume(run) {
      const { producer, definition } = run.queue;
      const [waiting] = (await producer.find(definition, ID))?.waitingFor ?? [];
      await producer.signal(run.other.definition, waiting?.child?.id ?? "none", "go");
      same((await run.other.run(1, (job) => child(job, run))).length, 1, "children");
    },
    ran: [["split", "work", "work"], ["join"]],
    result: [["quick work", "slow work"], "join"],
  }),
  streamed: workflow({
    async handler(job, run) {
      await run.step(job, "begin", () => job.write("Once "));
      job.write("upon ");
      job.progress(0.5);
      await job.sleep("think", "1d");
      await run.step(job, "end", () => job.write("a time"));
      return "told";
    },
    leave({ queue: { version, definition } }) {
      const signer = { secret: "secret", platform: version.platform };
      return version.eddy.streamToken(signer, definition, ID, { expiresIn: "1d" });
    },
    async after({ queue: { version, deps } }, token) {
      const request = new Request(`http://localhost/?token=${token}`);
      const events = await (await version.eddy.streamResponse({ ...deps, secret: "secret" }, request)).text();
      that(events.includes('data: "Once upon a time"'), `Wrong events: ${events}`);
    },
    ran: [["begin"], ["end"]],
    result: "told",
  }),
  kept: {
    needs: NEEDS,
    async store(queue) {
      const run = new Run(queue, true);
      await queue.enqueue("body", { id: ID });
      await queue.run(1, async (job) => [await run.step(job, "count"), new Date(0)], KEEP);
      return run.details();
    },
    async check(queue, details) {
      same(await new Run(queue, false).details(), details, "details");
      const result = await queue.producer.result(queue.definition, ID);
      same(result, ["count", "1970-01-01T00:00:00.000Z"], "the result");
    },
  },
  // The release's worker dies after two steps. Its job is still held, and has no verdict.
  crashed: {
    needs: NEEDS,
    async store(queue) {
      const run = new Run(queue, true);
      const { eddy, broker, platform } = queue.version;
      const death = new AbortController();
      const handler = async (job: Job) => {
        for (const name of ["first", "second"]) await run.step(job, name);
        death.abort();
      };
      const queues = [queue.definition.handle(handler, { leaseMs: 4_000 })];
      const worker = eddy.defineWorker({ queues, settleWaitMs: 0, log: () => {} });
      await queue.enqueue("body", { id: ID });
      await eddy.drain(worker, { broker: cutOff(broker, death.signal), platform, signal: death.signal });
      same(run.ran, ["first", "second"], "the release's steps");
    },
    async check(queue) {
      const run = new Run(queue, false);
      const results: unknown[] = [];
      const handler = async (job: Job) => {
        for (const name of ["first", "second", "third"]) results.push(await run.step(job, name));
      };
      const [job] = await queue.run(1, handler, { leaseMs: 4_000 });
      same([run.ran, results, job?.suspect], [["third"], ["first", "second", "third"], true], "steps");
    },
  },
};

async function child(job: Job, run: Run): Promise<string> {
  const work = await run.step(job, "work");
  if (job.body === "slow") await job.waitFor("go");
  return `${job.body} ${work}`;
}
