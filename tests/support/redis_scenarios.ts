/**
 * Requests to Redis that tests disturb at each of their writes, and the check that nothing stays stuck.
 *
 * @module
 */
import { expect } from "bun:test";
import { group } from "../../adapters/conformance/group_steps.ts";
import { invoke, ref, waitFor } from "../../adapters/conformance/signal_steps.ts";
import {
  ACK,
  DEAD,
  idsOf,
  job,
  leaseId,
  put,
  RELEASE,
  RETRY,
  settle,
  take,
} from "../../adapters/conformance/steps.ts";
import { OVERHEAD_BYTES } from "../../adapters/redis/enqueue_parts.ts";
import { MAX_UNINDEXED } from "../../adapters/redis/scripts/ids/id_index.ts";
import type { BrokerQueue, FollowUp, NewJob, QueueRules, RefAction, Settlement } from "../../src/broker.ts";
import { MEMBER_HEADER } from "../../src/port/groups.ts";
import { passRedisTime } from "./redis_clock.ts";
import { LONG } from "./redis_fixture.ts";
import type { UpstashModel } from "./upstash_model.ts";

const MEMBER_ACK = { kind: "ack", member: "done" } as const;
const HOUR = 3_600_000;
export const SETTINGS = { ...LONG, dedupeWindowMs: 0 };
const RATE = { jobs: 100, perMs: 60_000 };

export interface Features {
  readonly rules: QueueRules;
  readonly isIndexed?: boolean;
  readonly hasRuns?: boolean;
  /** Returns the options of the nth job. */
  options(n: number): Partial<NewJob>;
}

export const FEATURES: Record<string, Features> = {
  "plain jobs": { rules: {}, options: () => ({}) },
  "ordered keys, ids, priorities and limits": {
    rules: { running: 3, rate: RATE, perKey: { ordered: true } },
    options: (n) => ({ key: `k${n % 2}`, dedupe: true, priority: n === 0 ? "high" : "normal" }),
  },
  "keys and jobs that replace others": {
    rules: { perKey: { running: 2 } },
    options: (n) => ({ key: n === 1 ? undefined : "k", dedupe: true, unique: "latest" }),
  },
  "keys with a rate, ids until the start, and an index": {
    isIndexed: true,
    rules: { perKey: { rate: { jobs: 1, perMs: 60_000 } } },
    options: (n) => ({ key: `k${n % 2}`, dedupe: true, unique: "untilStarted" }),
  },
  "runs in the queue": { hasRuns: true, rules: {}, options: () => ({}) },
  "runs in the queue, keys and ids": {
    hasRuns: true,
    rules: { running: 3, perKey: { running: 1 } },
    options: (n) => ({ key: `k${n % 2}`, dedupe: true, unique: n === 3 ? "latest" : undefined }),
  },
};

/** Two queues in an empty Redis. */
export async function newWorld(
  upstash: Pick<UpstashModel, "connect" | "send">,
  { rules, options, isIndexed, hasRuns }: Features,
) {
  await upstash.send("FLUSHALL");
  const broker = upstash.connect({
    sources: { main: { list: "source" } },
    maxRequestBytes: OVERHEAD_BYTES + 28_000,
  });
  const queue = broker.queue("main", { ...SETTINGS, rules }) as Required<BrokerQueue>;
  const other = broker.queue("other", { ...SETTINGS, rules }) as Required<BrokerQueue>;
  await Promise.all([queue.open(), other.open()]);
  // As after a lookup in a long queue.
  if (isIndexed) await upstash.send("HSET", "eddy:{main}:queue", "indexed", "1");
  // As after a job's first wait.
  if (hasRuns) await upstash.send("HSET", "eddy:{main}:queue", "runs", "1");
  const jobs = (prefix: string, more: Partial<NewJob> = {}) =>
    [0, 1, 2, 3].map((n) => job(`${prefix}${n}`, { ...options(n), ...more }));
  await put(queue, ...jobs("a"));
  const command = async (...args: unknown[]) => (await upstash.send(...args.map(String))).result as string[];
  const passTime = () => passRedisTime({ command }, 2 * HOUR);
  return { broker, queue, other, jobs, command, passTime, hasRuns };
}

export type World = Awaited<ReturnType<typeof newWorld>>;
/** Prepares a request, and returns a function that sends it. The queue begins with the jobs a0 to a3. */
type Scenario = (world: World) => Promise<() => Promise<unknown>>;

function exchanging({ queue }: World, settlements: Settlement[] = [], renew: string[] = []) {
  const claim = { leaseId: leaseId(), max: 3, waitMs: 0 };
  return () =>
    queue.exchange({ settle: settlements, renew, claim, remember: "memo", history: { add: "entry" } });
}

/** Claims two jobs, and settles as many as there are verdicts. */
function settling(...verdicts: Settlement["verdict"][]): Scenario {
  return async (world) => {
    const held = await take(world.queue, 2);
    const settlements = verdicts.map((verdict, at) => ({ delivery: held[at]!, verdict }));
    return exchanging(world, settlements, [held[0]!.leaseId]);
  };
}

/** Returns the ack of a job. a0 has follow-ups in both queues, and a0 to a2 are a group. */
function ackOf({ jobs }: World, id: string) {
  const enqueue: FollowUp[] = [];
  const add = (queue: string, next: NewJob, group?: FollowUp["group"]) =>
    enqueue.push({ queue, job: next, dedupeWindowMs: 0, group });
  if (id === "a0") for (const name of ["main", "other"]) for (const next of jobs(name)) add(name, next);
  if (/^a[012]$/.test(id)) add("other", job("after the group", { id: "g" }), { id: "group", size: 3 });
  return { kind: "ack", enqueue } as const;
}

/** Leaves jobs in every state. */
async function spread(world: World) {
  const { queue, jobs } = world;
  await put(queue, ...jobs("b"), ...jobs("later", { delayMs: 9 * HOUR }).slice(2));
  await settle(queue, await take(queue, 2), DEAD);
  await world.passTime();
  await settle(queue, (await take(queue, 2)).slice(1), RELEASE);
}

function managing(send: (world: World) => Promise<unknown>): Scenario {
  return async (world) => {
    await spread(world);
    return () => send(world);
  };
}

/** Changes the first two jobs of each state. */
function changingRefs(action: RefAction): Scenario {
  return async (world) => {
    await spread(world);
    const refs: string[] = [];
    for (const state of ["dead", "delayed", "ready", "held"] as const)
      for (const job of await world.queue.peek(state, 2)) refs.push(job.ref!);
    return () => world.queue.changeRefs(action, refs);
  };
}

function ackingMembers(count: number): Scenario {
  return async (world) => {
    await world.queue.clear(["ready"]);
    await put(world.queue, ...group(world.queue, "g", 2, { target: "other" }));
    return settling(...Array(count).fill(MEMBER_ACK))(world);
  };
}

/** Lets a0 wait for a child in the other queue. */
async function startChild({ queue, other }: World) {
  await settle(queue, await take(queue, 1), {
    ...invoke(ref(queue, "a0"), ref(other, "child")),
    delayMs: 9 * HOUR,
  });
}

async function arrivals(world: World) {
  await world.command("RPUSH", "eddy:{main}:inbox", "i1", "i2");
  await world.command("LPUSH", "source", "s1", "s2");
}

export const SCENARIOS: Record<string, Scenario> = {
  async enqueue({ queue, jobs }) {
    return () => queue.enqueue("request", [...jobs("b"), jobs("c", { delayMs: HOUR })[0]!]);
  },
  async "enqueue ids that are taken"({ queue, jobs }) {
    const again = jobs("a").map((one) => ({ ...one, body: `${one.id} again` }));
    return () => queue.enqueue("request", again.reverse());
  },
  async "enqueue in parts"({ queue, jobs }) {
    const large = jobs("b").map((one) => ({ ...one, body: one.id.padEnd(15_000) }));
    return () => queue.enqueue("request", large);
  },
  claim: async (world) => exchanging(world),
  async "claim from the inbox and a source"(world) {
    await arrivals(world);
    return exchanging(world);
  },
  async "claim due jobs and those of an expired lease"(world) {
    await put(world.queue, ...world.jobs("b", { delayMs: HOUR }));
    await take(world.queue, 2);
    await world.passTime();
    return exchanging(world);
  },
  "ack a lease": settling(ACK, ACK),
  async "ack and claim on the fast path"({ queue }) {
    const acks = (await take(queue, 2)).map((delivery) => ({ delivery, verdict: ACK }));
    const claim = { leaseId: leaseId(), max: 3, waitMs: 0 };
    return () => queue.exchange({ settle: acks, renew: [], claim });
  },
  async "keep a lone job on the fast path"({ queue }) {
    const verdict = { kind: "ack", keep: { forMs: HOUR, most: 1 } } as const;
    await settle(queue, await take(queue, 1), verdict);
    const [delivery] = await take(queue, 1);
    return () => queue.exchange({ settle: [{ delivery: delivery!, verdict }], renew: [] });
  },
  "append and release": async (world) => {
    const held = await take(world.queue, 1);
    const verdicts = [{ kind: "save", saved: "step", isAppended: true }, RELEASE] as const;
    return exchanging(
      world,
      verdicts.map((verdict) => ({ delivery: held[0]!, verdict })),
    );
  },
  async "ack a cancelled job"(world) {
    const send = await settling(ACK, ACK)(world);
    await world.queue.cancel("a0");
    return send;
  },
  "ack a part of a lease": settling(ACK),
  retry: settling(RETRY, { kind: "retry", delayMs: HOUR }),
  "release and save": settling(RELEASE, { kind: "save", saved: "step" }),
  "dead-letter and keep": settling(DEAD, { kind: "ack", keep: { forMs: HOUR, most: 1 } }),
  "follow-ups of a lease": (world) => settling(ackOf(world, "a0"), ackOf(world, "a1"))(world),
  "follow-ups of a part of a lease": (world) => settling(ackOf(world, "a0"))(world),
  async "follow-ups that complete a group"(world) {
    await (await settling(ackOf(world, "a0"), ackOf(world, "a1"))(world))();
    await world.passTime();
    const delivery = (await take(world.queue)).find(({ id }) => id === "a2")!;
    return exchanging(world, [{ delivery, verdict: ackOf(world, "a2") }]);
  },
  async "enqueue a stored group"({ queue }) {
    return () => queue.enqueue("request", group(queue, "g", 2, { target: "other" }));
  },
  "count a member of a stored group": ackingMembers(1),
  "complete a stored group": ackingMembers(2),
  async "signal jobs in every state"(world) {
    await spread(world);
    return async () => {
      for (const id of ["a0", "a2", "a3", "b2", "later2"]) await world.queue.signal(id, "x", "1");
    };
  },
  async "signal a waiting job"({ queue }) {
    await settle(queue, await take(queue, 1), { ...waitFor(["x"]), delayMs: 9 * HOUR });
    return () => queue.signal("a0", "x", "1");
  },
  "enqueue a child": (world) =>
    settling({ ...invoke(ref(world.queue, "a0"), ref(world.other, "child")), delayMs: HOUR })(world),
  async "answer a parent"(world) {
    await startChild(world);
    const held = await take(world.other);
    const messages = [{ ...ref(world.queue, "a0"), kind: "answer", value: "1" }] as const;
    return () => settle(world.other, held, { kind: "ack", messages });
  },
  async "answer for a cancelled child"(world) {
    await startChild(world);
    return () => world.other.cancel("child");
  },
  async "cancel a parent"(world) {
    await startChild(world);
    return () => world.queue.cancel("a0");
  },
  async abandon({ queue }) {
    await take(queue, 2, "lease");
    return () => queue.abandon(["lease", "unknown"]);
  },
  async peek(world) {
    await arrivals(world);
    return () => world.queue.peek("ready", 10);
  },
  redrive: managing(({ queue }) => queue.redrive({ limit: 10 })),
  "run now": managing(({ queue }) => queue.runNow("later2")),
  cancel: managing(async ({ queue }) => {
    for (const id of ["a0", "a2", "a3", "b2", "later2"]) await queue.cancel(id);
  }),
  clear: managing(({ queue }) => queue.clear(["ready", "dead", "done"])),
  "pause and resume": managing(({ queue }) => queue.pause(HOUR).then(() => queue.resume())),
  "open with other rules": managing(({ broker }) =>
    broker.queue("main", { ...SETTINGS, rules: { running: 5, rate: RATE } }).open(),
  ),
  async recount(world) {
    await spread(world);
    await world.command("HDEL", "eddy:{main}:queue", "format", "counted");
    return exchanging(world);
  },
  async move(world) {
    await spread(world);
    await arrivals(world);
    await world.passTime();
    return async () => {
      for (
        let batch = await world.queue.moveOut(99);
        batch;
        batch = await world.queue.moveOut(99, batch.id)
      ) {
        await world.other.moveIn(batch);
      }
    };
  },
  "limit a key": managing(({ queue }) => queue.limitKey("k0", { running: 2 })),
  async forget({ queue }) {
    await settle(queue, await take(queue, 1), { kind: "ack", keep: { forMs: HOUR, most: 1 } });
    return () => queue.forget("a0");
  },
  async "cancel a stored group"({ queue }) {
    await put(queue, ...group(queue, "g", 2, { target: "other" }));
    return () => queue.changeGroup({ kind: "cancel", id: "g" });
  },
  async "enqueue with a record"({ queue, jobs }) {
    return () =>
      queue.writeRecords(
        [{ name: "r", ifVersion: undefined, version: "1", value: "", dueInMs: HOUR }],
        jobs("b"),
      );
  },
  async "enqueue ready jobs with ids"({ queue }) {
    return () => queue.enqueue("request", [job("b0", { dedupe: true }), job("b1", { dedupe: true })]);
  },
  async "index a long queue"({ broker, queue }) {
    await put(queue, ...idsOf("many", MAX_UNINDEXED + 1));
    // A limit would make these jobs take many claims.
    await broker.queue("main", { ...SETTINGS, rules: {} }).open();
    return () => queue.find("none");
  },
  async "claim one job"({ queue }) {
    return () => take(queue, 1, "lease");
  },
  "delete by refs": changingRefs("delete"),
  "run by refs": changingRefs("run"),
  "run a dead letter now": managing(({ queue }) => queue.runNow("a0")),
};

/** Runs the jobs of one claim. Returns their bodies, each with its signals. */
export async function runSome(world: World, queue: BrokerQueue, hasFollowUps: boolean): Promise<string[]> {
  const deliveries = await take(queue);
  await queue.settle(
    deliveries.map((delivery) => ({
      delivery,
      verdict: hasFollowUps
        ? ackOf(world, delivery.id)
        : MEMBER_HEADER in delivery.headers
          ? MEMBER_ACK
          : ACK,
    })),
  );
  return deliveries.map(
    ({ body, signals = [] }) => `${String(body).trim()}${[...new Set(signals.map(String))]}`,
  );
}

/** Runs all jobs, dead letters too. Returns their bodies. */
export async function runAll(world: World, hasFollowUps: boolean): Promise<string[]> {
  const ran: string[] = [];
  for (const queue of [world.queue, world.other]) {
    for (let round = 0; ; round++) {
      const { ready, delayed, held, dead } = await queue.sizes();
      if (ready + delayed + held + dead === 0) break;
      if (round > 50) throw new Error(`Stuck: ${JSON.stringify({ ready, delayed, held, dead })}`);
      if (dead > 0) await queue.redrive({ limit: 100 });
      await world.passTime();
      ran.push(...(await runSome(world, queue, hasFollowUps)));
    }
    // Nothing may hold the next jobs back.
    await take(queue);
    expect(await world.command("HGETALL", `eddy:{${queue.name}}:lines`)).toEqual([]);
    expect(Number(await world.command("HGET", `eddy:{${queue.name}}:queue`, "held"))).toBe(0);
  }
  return ran.sort();
}
