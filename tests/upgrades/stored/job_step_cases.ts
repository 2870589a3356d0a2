/**
 * Jobs that a release leaves halfway through their handlers, which use `job.step`. Today's code shows them as
 * they were. When they wake, it makes them dead letters that keep their steps, and calls no handler.
 *
 * @module
 */
import { same, that } from "../../../adapters/conformance/assert.ts";
import { CaseQueue, cutOff, DAY_MS } from "./case_queue.ts";
import type { StoredCase } from "./cases.ts";

const ID = "job";
const KEEP = { keepDone: { for: DAY_MS } };
const NEEDS = ["save", "signals"] as const;
const TOMORROW = { maxAttempts: 2, backoff: () => DAY_MS };

/** One version's runs of a job. */
class Run {
  /** The steps whose work has run. */
  readonly ran: string[] = [];
  readonly queue: CaseQueue;

  constructor(queue: CaseQueue) {
    this.queue = queue;
  }

  /** A second queue, for children and follow-ups. */
  get other(): CaseQueue {
    return new CaseQueue(this.queue.version, `${this.queue.definition.name}-other`);
  }

  step(job, name: string, work: () => unknown = () => name, options?: object): Promise<unknown> {
    const record = () => {
      this.ran.push(name);
      return work();
    };
    return options ? job.step(name, record, options) : job.step(name, record);
  }

  async runNow(): Promise<void> {
    await this.queue.producer.runNow(this.queue.definition, ID);
  }

  async signal(name: string, value: unknown): Promise<void> {
    same(await this.queue.producer.signal(this.queue.definition, ID, name, value), "delivered", "signal");
  }

  /** Returns what `find` shows of the job's past. */
  async details() {
    const found = await this.queue.producer.find(this.queue.definition, ID);
    that(found !== undefined, "The job is gone");
    const { steps, waitingFor, signals, children, progress, notes, result } = found!;
    return JSON.parse(JSON.stringify({ steps, waitingFor, signals, children, progress, notes, result }));
  }
}

/** Drains until the job is a dead letter with these steps, and again after a redrive. No handler may run. */
export async function checkDeadLetter(
  queue: CaseQueue,
  id: string,
  steps: unknown,
  options = {},
): Promise<void> {
  const find = () => queue.producer.find(queue.definition, id);
  const hasEnded = async () => !["ready", "delayed", "held"].includes((await find())?.state);
  const { body, progress, notes } = (await find())!;
  for (const isRedriven of [false, true]) {
    if (isRedriven) same(await (await queue.open()).redrive!({ limit: 10 }), 1, "redriven");
    const calls = await queue.run(hasEnded, undefined, options);
    same(calls.length, 0, "calls of the handler");
    const found = await find();
    same(found?.state, "dead", "the state");
    that(String(found?.failure?.message).includes("job.step"), `Wrong error: ${found?.failure?.message}`);
    same(JSON.stringify(found?.steps), JSON.stringify(steps), "the steps");
    same([found?.body, found?.progress, found?.notes], [body, progress, notes], "body, progress and notes");
  }
}

interface Halfway {
  /** The handler, as far as the release gets. */
  handler(job, run: Run): Promise<unknown>;
  /** Runs on the release, after the job's first run. `drain` runs the job again. */
  leave?(run: Run, drain: () => Promise<unknown>): Promise<unknown>;
  /** Wakes the job under today's code. By default it ends the job's delay. */
  wake?(run: Run): Promise<unknown>;
  /** Runs when the job is a dead letter, with the result of `leave`. */
  after?(run: Run, left: unknown): Promise<void>;
  /** The steps that the release runs. */
  readonly ran: readonly string[];
}

function halfway({ handler, leave, wake, after, ran }: Halfway): StoredCase {
  return {
    needs: NEEDS,
    async store(queue) {
      const run = new Run(queue);
      const drain = () => queue.run(1, (job) => handler(job, run), KEEP);
      await queue.enqueue("body", { id: ID });
      await drain();
      const left = await leave?.(run, drain);
      same(run.ran, ran, "the release's steps");
      return { details: await run.details(), left };
    },
    async check(queue, { details, left }) {
      const run = new Run(queue);
      same(await run.details(), details, "details");
      await (wake ? wake(run) : run.runNow());
      await checkDeadLetter(queue, ID, details.steps);
      await after?.(run, left);
    },
  };
}

function decline(): never {
  throw Object.assign(new RangeError("Declined"), { code: "declined" });
}

const ignore = () => {};

async function runAgain(run: Run, drain: () => Promise<unknown>): Promise<void> {
  await run.runNow();
  await drain();
}

export const JOB_STEP_CASES: Readonly<Record<string, StoredCase>> = {
  replayed: halfway({
    async handler(job, run) {
      for (const value of [1, 2]) await run.step(job, "send", () => value);
      await Promise.all([run.step(job, "left"), run.step(job, "right")]);
      await run.step(job, "rich", () => [new Map([["a", new Set([1])]]), new Date(0), 1 / 0]);
      await run.step(job, "follow", async () => {
        await job.enqueue(run.other.definition, "follow-up");
      });
      await run.step(job, "outer", () => run.step(job, "inner").then(decline), TOMORROW);
    },
    ran: ["send", "send", "left", "right", "rich", "follow", "outer", "inner"],
  }),
  caught: halfway({
    async handler(job, run) {
      await run.step(job, "card", decline).catch(ignore);
      await run.step(job, "invoice");
      return job.retry({ delay: DAY_MS });
    },
    ran: ["card", "invoice"],
  }),
  backoff: halfway({
    async handler(job, run) {
      await run.step(job, "reserve");
      await run.step(job, "card", decline, TOMORROW).catch(ignore);
    },
    ran: ["reserve", "card"],
  }),
  exhausted: halfway({
    async handler(job, run) {
      await run.step(job, "card", decline, TOMORROW).catch(ignore);
      await run.step(job, "invoice");
      await job.sleep("until paid", "1d");
    },
    leave: runAgain,
    ran: ["card", "card", "invoice"],
  }),
  redriven: halfway({
    async handler(job, run) {
      await run.step(job, "charge");
      await run.step(job, "ship", decline, { maxAttempts: 1 });
    },
    wake: async (run) => same(await (await run.queue.open()).redrive!({ limit: 10 }), 1, "redriven"),
    ran: ["charge", "ship"],
  }),
  sleeping: halfway({
    async handler(job, run) {
      await run.step(job, "welcome");
      await job.sleep("first", "1d");
      await run.step(job, "tips");
      await job.sleep("second", "2d");
    },
    leave: runAgain,
    ran: ["welcome", "tips"],
  }),
  // One signal was received, one is awaited, and one came early.
  signalled: halfway({
    async handler(job, run) {
      await job.waitFor("first");
      await run.step(job, "ask");
      await job.waitFor("second", { timeout: "3d" });
    },
    async leave(run, drain) {
      await run.signal("first", { by: "Ada" });
      await run.signal("third", "early");
      await drain();
    },
    wake: (run) => run.signal("second", "late"),
    ran: ["ask"],
  }),
  // One child has answered, and the other is halfway. Its failure wakes the parent.
  parent: halfway({
    async handler(job, run) {
      await run.step(job, "split");
      await Promise.all(["quick", "slow"].map((body) => job.invoke(body, run.other.definition, body)));
    },
    async leave(run, drain) {
      await run.other.run(2, async (job) => {
        const work = await run.step(job, "work");
        if (job.body === "slow") await job.waitFor("go");
        return `${job.body} ${work}`;
      });
      await drain();
    },
    async wake(run) {
      const { producer, definition } = run.queue;
      const { id } = (await producer.find(definition, ID)).waitingFor[0].child;
      await producer.signal(run.other.definition, id, "go");
      await checkDeadLetter(run.other, id, { work: "work" });
    },
    ran: ["split", "work", "work"],
  }),
  streamed: halfway({
    async handler(job, run) {
      await run.step(job, "begin", () => job.write("Once "));
      job.write("upon ");
      job.progress(0.5);
      await job.sleep("think", "1d");
    },
    leave({ queue: { version, definition } }) {
      const signer = { secret: "secret", platform: version.platform };
      return version.eddy.streamToken(signer, definition, ID, { expiresIn: "1d" });
    },
    async after({ queue: { version, deps } }, token) {
      const request = new Request(`http://localhost/?token=${token}`);
      const events = await (await version.eddy.streamResponse({ ...deps, secret: "secret" }, request)).text();
      that(events.includes('data: "Once upon "'), `Wrong events: ${events}`);
    },
    ran: ["begin"],
  }),
  kept: {
    needs: NEEDS,
    async store(queue) {
      const run = new Run(queue);
      await queue.enqueue("body", { id: ID });
      await queue.run(1, async (job) => [await run.step(job, "count"), new Date(0)], KEEP);
      return run.details();
    },
    async check(queue, details) {
      same(await new Run(queue).details(), details, "details");
      const result = await queue.producer.result(queue.definition, ID);
      same(result, ["count", "1970-01-01T00:00:00.000Z"], "the result");
    },
  },
  // The release's worker dies after two steps. Its job is still held, and has no verdict.
  crashed: {
    needs: NEEDS,
    async store(queue) {
      const run = new Run(queue);
      const { eddy, broker, platform } = queue.version;
      const death = new AbortController();
      const handler = async (job) => {
        for (const name of ["first", "second"]) await run.step(job, name);
        death.abort();
      };
      const queues = [queue.definition.handle(handler, { lease: 4_000 })];
      const worker = eddy.defineWorker({ queues, settleWaitMs: 0, log: () => {} });
      await queue.enqueue("body", { id: ID });
      await eddy.drain(worker, { broker: cutOff(broker, death.signal), platform, signal: death.signal });
      same(run.ran, ["first", "second"], "the release's steps");
    },
    check: (queue) => checkDeadLetter(queue, ID, { first: "first", second: "second" }, { lease: 4_000 }),
  },
};
