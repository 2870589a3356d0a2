/**
 * The states in which a release leaves its jobs, and what today's code has to find. The same cases run on
 * every store.
 *
 * @module
 */
import { same, that } from "../../../adapters/conformance/assert.ts";
import {
  ACK,
  bytes,
  counts,
  DEAD,
  job,
  put,
  RELEASE,
  settle,
  take,
} from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue, Capability, Codec, Job, JobState, WorkerOptions } from "../../../src/mod.ts";
import { CaseQueue, claimOne, DAY_MS, spelled } from "./case_queue.ts";
import { checkDeadLetter } from "./job_step_cases.ts";

export interface StoredCase {
  /** The case applies if the release's broker has these capabilities or methods. */
  readonly needs?: readonly (Capability | keyof BrokerQueue)[];
  /** The name of a broker to which it does not apply. */
  readonly except?: string;
  readonly codec?: Codec;
  /** Runs on the release. Its result has to be JSON, and is passed to `check`. */
  store(queue: CaseQueue): Promise<unknown>;
  /** Runs on today's code. If it returns a value on the release itself, that replaces `stored` in a dump. */
  check(queue: CaseQueue, stored: unknown): Promise<unknown>;
}

const BODY = { text: "Grüße | 'quoted'\n\t🌊", list: [1, null] };
const HEADERS = { trace: "a|b=c", padded: " \tx " };
const BINARY = [Uint8Array.from({ length: 256 }, (_, n) => n), bytes("valid UTF-8"), new Uint8Array()];
const SOON_MS = 1_500;
const ORDERED = { perKey: { ordered: true } };

const bodies = (jobs: readonly Job<unknown>[]) => jobs.map(({ body }) => body);
const attempts = (jobs: readonly Job<unknown>[]) => jobs.map(({ body, attempt }) => `${body} ${attempt}`);
const targetOf = ({ version, definition }: CaseQueue) => new CaseQueue(version, `${definition.name}-target`);

/** Returns the fields that every release shows of its jobs. */
async function listed(queue: BrokerQueue, ...states: JobState[]): Promise<string[]> {
  const fields = ["id", "state", "attempts", "priority", "enqueuedAt", "dueAt", "diedAt", "error"];
  const jobs = await Promise.all(states.map((state) => queue.peek!(state, 100)));
  return jobs.flat().map((one) => JSON.stringify(one, fields));
}

/** Leaves a dead letter, a ready job and a delayed one. Each is named after its state. */
async function fillStates(queue: CaseQueue): Promise<string[]> {
  await queue.enqueue("dead", { id: "dead", priority: "high" });
  const port = await queue.open();
  await settle(port, await claimOne(port), DEAD);
  await queue.enqueue("ready", { id: "ready", priority: "low" });
  await queue.enqueue("delayed", { id: "delayed", delay: DAY_MS });
  return listed(port, "ready", "delayed", "dead");
}

/** Returns the options of a worker that declares a schedule. */
function yearly({ version, definition }: CaseQueue): WorkerOptions {
  const { cron, schedules } = version.schedules!;
  return { schedules: schedules(cron("yearly", "30 3 1 1 *", definition, 1, { timeZone: "Europe/Berlin" })) };
}

/** Each case has a queue of its name. */
export const CASES: Readonly<Record<string, StoredCase>> = {
  ready: {
    store: async (queue) => (await queue.enqueue(BODY, { headers: HEADERS })).id,
    async check(queue, id) {
      await queue.enqueue("new");
      const ran = await queue.run(2);
      same(bodies(ran), [BODY, "new"], "bodies");
      same([ran[0]?.id, ran[0]?.headers, ran[0]?.attempt], [id, HEADERS, 1], "the old job");
    },
  },
  binary: {
    codec: "bytes",
    async store(queue) {
      for (const body of BINARY) await queue.enqueue(body);
    },
    check: async (queue) => same(bodies(await queue.run(3)), BINARY, "bodies"),
  },
  priorities: {
    needs: ["priority"],
    async store(queue) {
      for (const priority of ["low", "normal", "high"] as const) await queue.enqueue(priority, { priority });
    },
    async check(queue) {
      await queue.enqueue("new");
      same(bodies(await queue.run(4)), ["high", "normal", "new", "low"], "order");
    },
  },
  delayed: {
    async store(queue) {
      await queue.enqueue("tomorrow", { delay: DAY_MS });
      await queue.enqueue("soon", { delay: SOON_MS });
    },
    check: async (queue) => same(attempts(await queue.run(1)), ["soon 1"], "jobs"),
  },
  held: {
    async store(queue) {
      const port = await queue.open({ leaseMs: SOON_MS });
      await put(port, job("held", { body: '"held"' }));
      await claimOne(port);
    },
    async check(queue) {
      const port = await queue.open({ leaseMs: SOON_MS });
      const held = await claimOne(port);
      same([held[0]?.attempt, held[0]?.suspect], [2, true], "after the lease");
      await settle(port, held, RELEASE);
      same(bodies(await queue.run(1)), ["held"], "jobs");
    },
  },
  retried: {
    async store(queue) {
      for (const body of ["retried", "released"]) await queue.enqueue(body);
      const port = await queue.open();
      const [first, second] = [await claimOne(port), await claimOne(port)];
      await settle(port, first, { kind: "retry", delayMs: SOON_MS, error: "busy" });
      await settle(port, second, RELEASE);
    },
    check: async (queue) => same(attempts(await queue.run(2)).sort(), ["released 1", "retried 2"], "jobs"),
  },
  dead: {
    async store(queue) {
      await queue.enqueue(BODY, { headers: HEADERS });
      await queue.run(1, () => Promise.reject(new queue.version.eddy.PermanentError(BODY.text)));
      return listed(await queue.open(), "dead");
    },
    async check(queue, letters) {
      const port = await queue.open();
      same(await listed(port, "dead"), letters, "dead letters");
      same(await port.redrive!({ limit: 10 }), 1, "redriven");
      const ran = (await queue.run(1)).map(({ body, headers, attempt }) => [body, headers, attempt]);
      same(ran, [[BODY, HEADERS, 1]], "jobs");
    },
  },
  paused: {
    needs: ["pause"],
    async store(queue) {
      await queue.enqueue("waits");
      await (await queue.open()).pause!();
    },
    async check(queue) {
      same(bodies(await queue.run(0)), [], "during the pause");
      await (await queue.open()).resume!();
      same(bodies(await queue.run(1)), ["waits"], "after the pause");
    },
  },
  ids: {
    needs: ["dedupe"],
    async store(queue) {
      await queue.enqueue("finished", { id: "finished" });
      await queue.run(1);
      await fillStates(queue);
    },
    async check(queue) {
      for (const id of ["finished", "ready", "delayed", "dead"]) {
        same(await queue.enqueue("again", { id }), { id, duplicate: true }, "a taken id");
      }
      same(bodies(await queue.run(1)), ["ready"], "jobs");
      that((await queue.enqueue("again", { id: "ready" })).duplicate, "The ack freed the id too early");
    },
  },
  listed: {
    needs: ["sizes"],
    store: fillStates,
    async check(queue, jobs) {
      const port = await queue.open({ create: false });
      same(await counts(port), { ready: 1, delayed: 1, held: 0, dead: 1, paused: false }, "sizes");
      same(await listed(port, "ready", "delayed", "dead"), jobs, "jobs");
      const names = await queue.version.broker.queues?.(30_000);
      that(names?.includes(port.name) ?? true, "The broker does not list the queue");
      if (port.moveOut === undefined) return same(bodies(await queue.run(1)), ["ready"], "jobs");
      // Today's moves have to work on jobs that are older than that feature.
      const target = await targetOf(queue).open();
      for (let batch = await port.moveOut(10); batch; batch = await port.moveOut(10, batch.id)) {
        await target.moveIn!(batch);
      }
      same(await counts(target), { ready: 1, delayed: 1, held: 0, dead: 1, paused: false }, "moved");
      same(bodies(await targetOf(queue).run(1)), ["ready"], "jobs after the move");
    },
  },
  managed: {
    needs: ["fenced"],
    async store(queue) {
      await queue.enqueue("held", { id: "held" });
      await claimOne(await queue.open({ leaseMs: DAY_MS }));
      await fillStates(queue);
      const { capabilities } = queue.version.broker;
      return capabilities.has("full") || capabilities.has("lastingIds");
    },
    async check(queue, hadLastingIds) {
      const port = await queue.open();
      for (const id of ["ready", "delayed", "held", "dead"]) same((await port.find!(id))?.state, id, "find");
      same(await port.cancel!("ready"), "ready", "cancel");
      // Without lasting ids, a release took an id for a fixed time, whatever became of its job.
      const again = await queue.enqueue("new", { id: "ready", delay: DAY_MS });
      same(again.duplicate, !hadLastingIds, "the id of the cancelled job is taken");
      for (const id of ["delayed", "dead"]) same(await port.runNow!(id), id, "runNow");
      // The old lease takes one of the two places.
      const ran = await queue.run(2, undefined, { limits: { running: 2 } });
      same(bodies(ran).sort(), ["dead", "delayed"], "jobs");
      same(await port.cancel!("held"), "held", "cancel");
    },
  },
  resent: {
    needs: ["dedupe"],
    store: async (queue) => (await queue.open()).enqueue("request", [job("one", { body: "1" })]),
    async check(queue, reply) {
      same(await (await queue.open()).enqueue("request", [job("one", { body: "1" })]), reply, "the reply");
      same(bodies(await queue.run(1)), [1], "jobs");
    },
  },
  done: {
    needs: ["keepDone"],
    async store(queue) {
      await queue.enqueue("done", { id: "done" });
      await queue.run(1, () => BODY, { keepDone: spelled(queue.version, { for: DAY_MS }) });
      return listed(await queue.open(), "done");
    },
    async check(queue, jobs) {
      same(await listed(await queue.open(), "done"), jobs, "done jobs");
      same(await queue.producer.result(queue.definition, "done"), BODY, "the result");
      same(bodies(await queue.run(0)), [], "jobs");
    },
  },
  options: {
    needs: ["unique"],
    async store(queue) {
      await queue.enqueue("expired", { delay: 100, expires: 1 });
      await queue.enqueue("first", { id: "a", unique: "untilStarted", expires: DAY_MS });
      await queue.enqueue("replaced", { id: "b", unique: "latest" });
    },
    async check(queue) {
      await queue.enqueue("second", { id: "a", unique: "untilStarted" });
      await queue.enqueue("latest", { id: "b", unique: "latest", delay: 200 });
      same(bodies(await queue.run(2)), ["first", "latest"], "jobs");
    },
  },
  keys: {
    needs: ["keys"],
    async store(queue) {
      const port = await queue.open({ rules: ORDERED });
      for (const id of ["a1", "a2", "b1", "b2"]) await queue.enqueue(id, { id, key: id[0] });
      await settle(port, await claimOne(port), { kind: "retry", delayMs: DAY_MS });
    },
    async check(queue) {
      await queue.enqueue("a3", { key: "a" });
      same(bodies(await queue.run(2, undefined, { limits: ORDERED })), ["b1", "b2"], "while a1 waits");
      await (await queue.open()).runNow!("a1");
      same(bodies(await queue.run(3, undefined, { limits: ORDERED })), ["a1", "a2", "a3"], "after that");
    },
  },
  rate: {
    needs: ["limits"],
    async store(queue) {
      const port = await queue.open({ rules: { rate: { jobs: 1, perMs: DAY_MS } } });
      for (const body of [1, 2]) await queue.enqueue(body);
      await settle(port, await claimOne(port), ACK);
    },
    async check(queue) {
      same(await take(await queue.open()), [], "under the stored rule");
      same(bodies(await queue.run(1)), [2], "without the rule");
    },
  },
  steps: {
    needs: ["save"],
    async store(queue) {
      await queue.enqueue("order", { id: "order" });
      await queue.run(1, async (job) => {
        await job.step("charge", () => BODY);
        job.progress(0.5);
        job.note("charged");
        job.retry(spelled(queue.version, { delay: DAY_MS }));
      });
      return (await queue.producer.find(queue.definition, "order"))?.notes;
    },
    async check(queue, notes) {
      const found = await queue.producer.find(queue.definition, "order");
      same([found?.progress, found?.notes], [0.5, notes], "progress and notes");
      await (await queue.open()).runNow!("order");
      await checkDeadLetter(queue, "order", { charge: BODY });
    },
  },
  groups: {
    needs: ["followUps"],
    async store(queue) {
      const members = [{ body: "first" }, spelled(queue.version, { body: "last", delay: DAY_MS })];
      const whenDone = queue.version.eddy.jobFor(queue.definition, "all done");
      const [, last] = await queue.producer.enqueueMany(queue.definition, members, { whenDone });
      await queue.run(1);
      return last?.id;
    },
    async check(queue, lastId) {
      await (await queue.open()).runNow!(lastId as string);
      same(bodies(await queue.run(2)), ["last", "all done"], "jobs");
    },
  },
  schedules: {
    needs: ["followUps", "save"],
    async store(queue) {
      const { every } = queue.version.schedules!;
      await queue.run(0, undefined, {}, yearly(queue));
      await queue.schedules.pause(queue.definition, "yearly");
      await queue.schedules.set(every("often", "2s", queue.definition, BODY));
      return queue.schedules.list(queue.definition);
    },
    async check(queue, stored) {
      const before = await queue.schedules.list(queue.definition);
      same(JSON.parse(JSON.stringify(before)), stored, "schedules");
      const [first] = await queue.run(1, undefined, {}, yearly(queue));
      same([first?.id.split("@")[0], first?.body], ["often", BODY], "the scheduled job");
      const after = await queue.schedules.list(queue.definition);
      same(
        after.map(({ name, paused }) => `${name} ${paused}`),
        ["often false", "yearly true"],
        "pauses",
      );
    },
  },
  moving: {
    needs: ["moveOut", "fenced"],
    async store(queue) {
      for (const body of [1, 2, 3]) await queue.enqueue(body);
      // The batch has arrived, but its source has not learned that yet.
      const batch = await (await queue.open()).moveOut!(2);
      await (await targetOf(queue).open()).moveIn!(batch!);
      return batch?.id;
    },
    async check(queue, batchId) {
      const port = await queue.open();
      const batch = await port.moveOut!(2);
      same(
        [batch?.id, batch?.jobs.map(({ body }) => bytes(body))],
        [batchId, ["1", "2"].map(bytes)],
        "batch",
      );
      await (await targetOf(queue).open()).moveIn!(batch!);
      await port.moveOut!(0, batch?.id);
      same(bodies(await targetOf(queue).run(2)), [1, 2], "at the target");
      same(bodies(await queue.run(1)), [3], "at the source");
      same((await counts(port)).held, 0, "held jobs");
    },
  },
};
