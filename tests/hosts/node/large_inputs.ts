/**
 * Inputs at ten times their limits. As a program, it gives the named one to an app, runs an ordinary job
 * afterwards, and prints what happened.
 *
 * @module
 */
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { nodePlatform } from "../../../runtimes/platform/node.ts";
import { createApp } from "../../../src/http/mod.ts";

const MIB = 1024 * 1024;

/** Each returns a value whose stored form has about this many characters. */
const SHAPES = {
  "a text": (length) => Buffer.alloc(length, "x").toString("latin1"),
  "a Buffer": (length) => ({ file: Buffer.alloc(length, 200) }),
  "a Uint8Array": (length) => ({ file: new Uint8Array(length) }),
  // Filling a list of small integers first would leave a second copy.
  "a list of numbers": (length) => new Array(Math.ceil(length / 19)).fill(Math.PI / 10),
  "a list of rows": (length) => {
    const row = (id) => ({ id, note: "x".repeat(150) });
    // So many rows would not fit into the heap themselves.
    if (length > 20 * MIB) return new Array(Math.ceil(length / 170)).fill(row(0));
    return Array.from({ length: length / 20 }, (_, id) => ({ id, isNew: true }));
  },
  "a list of dates": (length) => new Array(Math.ceil(length / 27)).fill(new Date(0)),
  "deep lists": () => JSON.parse("[".repeat(10_000) + "]".repeat(10_000)),
};

const LIMITS = { body: 16 * MIB, result: 250_000, step: MIB, signal: 64_000, message: 64_000 };

export const INPUTS = [
  ...Object.keys(LIMITS).flatMap((use) => Object.keys(SHAPES).map((shape) => `${use}: ${shape}`)),
  "result: a file of 20 MB",
  "step: a Map",
  "step: three million objects",
  "batch: a million jobs",
  "batch: five million jobs",
  "batch: one long list",
  "follow-ups: headers",
]
  // A shared Date is stored once, so that list is within the limits of workflows for longer.
  .filter((name) => !/^(step|signal|message): a list of dates/.test(name));

const OTHERS = {
  "a file of 20 MB": () => Buffer.alloc(20e6, 200),
  "a Map": () => new Map(Array.from({ length: MIB }, (_, at) => [at, at])),
  "three million objects": () => Array.from({ length: 3e6 }, (_, id) => ({ id })),
  "a million jobs": () => Buffer.from(`{"jobs":[${'{"body":1},'.repeat(1e6)}{}]}`),
  "five million jobs": () => Buffer.from(`{"jobs":[${"{},".repeat(5e6)}{}]}`),
  "one long list": () => Buffer.from(`{"jobs":[{"body":[${"{},".repeat(3.5e6)}{}]}]}`),
  headers: () => new Array(1_000).fill({ body: 1, headers: { trace: "x".repeat(2_500) } }),
};

async function main(name) {
  const broker = new MemoryBroker({ now: Date.now });
  const [use, shape] = name.split(": ");
  let value: unknown;
  const keepDone = { for: "1h" };
  const plain = queue("plain").handle(() => "fine", { keepDone });
  const returning = queue("returning").handle(() => value, { keepDone });
  const fanning = queue("fanning").handle((job) => job.enqueueMany(plain, value), {
    keepDone,
    maxAttempts: 1,
  });
  const runs = queue("runs").workflow((run) => run.step("load", () => value));
  const jobs = createJobs({ queues: [plain, returning, fanning, runs], broker: () => broker, log() {} });
  const finish = async (to) => jobs.result(to, (await jobs.enqueue(to, 0)).id, { timeout: "5m" });
  const app = createApp({ broker, platform: nodePlatform(), requireToken: false });
  const USES = {
    body: () => jobs.enqueue(plain, value),
    result: () => finish(returning),
    step: () => finish(runs),
    signal: () => jobs.signal(returning, "a", "go", value),
    message: () => jobs.send(runs, "a", "go", value),
    "follow-ups": () => finish(fanning),
    async batch() {
      const request = new Request("http://localhost/v1/queues/plain/batch", { method: "POST", body: value });
      throw new Error((await (await app.fetch(request)).json()).error);
    },
  };
  const worker = await jobs.start();
  await finish(plain);
  value = shape in OTHERS ? OTHERS[shape]() : SHAPES[shape](10 * LIMITS[use]);
  const [before, cpu] = [process.resourceUsage().maxRSS, process.cpuUsage()];
  const refusal = await USES[use]().then(
    () => "accepted",
    (error) => error.message,
  );
  const { user, system } = process.cpuUsage(cpu);
  const addedMb = Math.round((process.resourceUsage().maxRSS - before) / 1024);
  const next = await finish(plain);
  console.log(JSON.stringify({ refusal, next, addedMb, cpuMs: Math.round((user + system) / 1_000) }));
  await worker.stop();
  await jobs.close();
}

if (import.meta.main) await main(process.argv[2]);
