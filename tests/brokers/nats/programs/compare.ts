/**
 * Runs a program on the memory broker and on NATS, and compares them after each step.
 *
 * @module
 */
import { expect } from "bun:test";
import { MemoryBroker } from "../../../../adapters/memory.ts";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { eventually } from "../../../support/eventually.ts";
import { ROUNDING_MS } from "../keys/rate_judge.ts";
import { LIVE_KEY, SOON_MS } from "./generate.ts";
import { SHORT_PERIOD_MS, SHORT_WINDOW_MS } from "./generate_timed.ts";
import { Side } from "./side.ts";

/** If keys have jobs when the work begins, each gets a turn before another has had this many. */
const UNFAIR_TURNS = 10;
/** Stands for the short window on the model's clock. It is so long that only `elapse` ends it. */
const MODEL_WINDOW_MS = 120_000;

/** Throws at the first difference, with the program up to that step. */
export async function compare(program, url: string, name: string): Promise<void> {
  const { steps, ...settings } = program;
  const begun = [settings];
  let now = Date.now();
  const memory = new MemoryBroker({ now: () => now });
  const { index, isTimed } = program;
  const hasShortWindow = program.dedupeWindow === SHORT_WINDOW_MS;
  const modelled = hasShortWindow ? { ...program, dedupeWindow: MODEL_WINDOW_MS } : program;
  const model = new Side(name, modelled, () => memory.connect());
  const nats = new Side(name, program, () => new NatsBroker({ url, index }));
  const tickMs = isTimed ? 2 * SHORT_PERIOD_MS : SOON_MS;

  /** Ends the windows of all finished jobs, on both brokers. */
  async function elapse() {
    now += MODEL_WINDOW_MS;
    nats.endedAt.clear();
    await Bun.sleep(1.25 * SHORT_WINDOW_MS);
  }

  /** A busy machine can outlast a window. The model then follows, but only if the window has really passed. */
  async function enqueueInWindow(job) {
    const step = { call: "enqueue", jobs: [job] };
    const [isDuplicate] = await nats.call(step);
    if (!isDuplicate && Date.now() + ROUNDING_MS >= nats.endedAt.get(job.id) + SHORT_WINDOW_MS)
      await elapse();
    expect([isDuplicate], job.body.name).toEqual(await model.call(step));
  }

  async function call(step) {
    if (step.call === "elapse") return elapse();
    if (hasShortWindow && step.jobs?.some(({ id }) => nats.endedAt.has(id)))
      for (const job of step.jobs) await enqueueInWindow(job);
    else expect(await nats.call(step)).toEqual(await model.call(step));
    now += tickMs;
    if (step.call === "comeDue") await untilAlike(() => nats.counts(), await model.counts());
  }

  async function run({ jobs }) {
    model.effects = [];
    nats.effects = [];
    await enqueueEach(model, jobs);
    while ((await model.producer.drain({ budget: { maxWait: 0 } })).jobs > 0) now += tickMs;
    await (program.workers ? runWorkers : runDrains)(program, nats, jobs, await progressOf(model));
    expect(promisedOf(program, nats.effects)).toEqual(promisedOf(program, model.effects));
    expect(nats.rateFaults()).toEqual([]);
    // The counts can lag behind the last ack.
    await untilAlike(() => nats.counts(), await model.counts());
  }

  try {
    // The first drain stores the queue's limits.
    for (const side of [model, nats]) await side.producer.drain();
    for (const step of steps) {
      begun.push(step);
      await (step.call === "run" ? run(step) : call(step));
      expect(await nats.counts()).toEqual(await model.counts());
    }
  } catch (error) {
    const lines = begun.map((one) => JSON.stringify(one)).join("\n");
    throw new Error(`${name} differs at the last of these steps (- memory, + NATS):\n${lines}\n${error}`);
  } finally {
    for (const side of [model, nats]) await side.producer.close();
  }
}

async function runWorkers({ workers }, side, jobs, goal) {
  const apps = Array.from({ length: workers }, () => side.newApp());
  try {
    await Promise.all(apps.map((app) => app.start()));
    await enqueueEach(side, jobs);
    await untilAlike(() => (side.effects.length < goal.calls ? side.effects.length : progressOf(side)), goal);
  } finally {
    await Promise.all(apps.map((app) => app.close()));
  }
}

/** Runs cold drains until one finds no job. */
async function runDrains({ maxJobs }, side, jobs, goal) {
  async function drain() {
    const app = side.newApp();
    return (await app.drain({ budget: { maxJobs } }).finally(() => app.close())).jobs;
  }
  await Promise.all([drain(), enqueueEach(side, jobs)]);
  while (side.effects.length <= goal.calls) if ((await drain()) === 0) break;
}

async function enqueueEach(side, jobs) {
  for (const { body, ...options } of jobs) await side.producer.enqueue(side.queue, body, options);
}

async function progressOf(side) {
  return { calls: side.effects.length, ...(await side.counts()) };
}

/** Also returns if nothing changes any more, because the comparison that follows shows the difference. */
function untilAlike(read, goal) {
  return eventually(read, (value) => Bun.deepEquals(value, goal)).catch((error) => {
    if (!error.message.startsWith("Gave up waiting")) throw error;
  });
}

/** Returns what the manual promises about these effects. It leaves open how the keys interleave. */
function promisedOf({ perKey, workers = 1, hasPriorities, steps }, effects) {
  const byKey = grouped(effects, ({ key }) => key ?? "");
  for (const [key, texts] of Object.entries(byKey)) if (!(key && perKey?.ordered)) texts.sort();
  if (workers > 1) return { byKey };

  // Without strict order, timing decides the places of retries and of the jobs that handlers enqueue.
  // Without a key, an id can move a job among those that are stored or come due together with it.
  const placed = steps.flatMap(({ jobs = [] }) => jobs).filter(({ key, id }) => key || !id);
  const enqueued = new Map(placed.map((job) => [job.body.name, job]));
  const oldestFirst = grouped(
    effects.filter(({ name, isFirst }) => isFirst && enqueued.has(name)),
    ({ name, key = "" }) => `${key} ${enqueued.get(name).priority ?? "normal"}`,
  );
  return { byKey, oldestFirst, lateKeys: hasPriorities ? [] : lateKeys(effects) };
}

function grouped(effects, groupOf) {
  const groups = [...Map.groupBy(effects, groupOf)];
  return Object.fromEntries(groups.map(([group, own]) => [group, own.map(({ text }) => text)]));
}

function lateKeys(effects) {
  const turns = new Map();
  const late = [];
  for (const { key } of effects.filter(({ key }) => key && key !== LIVE_KEY)) {
    if (!turns.has(key) && Math.max(...turns.values()) >= UNFAIR_TURNS) late.push(key);
    turns.set(key, (turns.get(key) ?? 0) + 1);
  }
  return late;
}
