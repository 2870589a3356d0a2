/**
 * Compares plain jobs on NATS with those of a release, and jobs that have records with plain ones. Prints the
 * medians of runs that take turns on one server.
 *
 * `bun bench/programs/nats_release.ts [commit] [rounds]`
 *
 * @module
 */
import type { Job } from "../../src/mod.ts";
import { startNats } from "../../tests/support/nats_server.ts";
import { load, ROOT, unpack } from "../../tests/upgrades/stored/releases.ts";
import { alternate } from "../support/alternate.ts";
import { median } from "../support/figures.ts";

interface Setup {
  readonly root: string;
  readonly jobs: number;
  readonly concurrency: number;
  readonly options?: object;
  readonly hasIds?: boolean;
  readonly work?: (job: Job<unknown>) => Promise<unknown>;
}

/** Jobs per second. */
type Rates = Readonly<Record<"enqueue" | "work", number>>;

const [commit = "e183adf3", rounds = "31"] = process.argv.slice(2);
const server = await startNats();

async function measure({ root, jobs, concurrency, options, hasIds, work }: Setup): Promise<Rates> {
  const { NatsBroker } = await import(`${root}/adapters/nats/mod.ts`);
  await using version = await load(root, new NatsBroker({ url: server.url, ...options }));
  const { eddy, broker, platform } = version;
  const queue = eddy.queue(crypto.randomUUID(), { dedupeWindow: 5_000 });
  const bodies = Array.from({ length: jobs }, (_, body) => ({ body, ...(hasIds && { id: `${body}` }) }));
  const startedAt = performance.now();
  await new eddy.Producer({ broker, platform }).enqueueMany(queue, bodies);
  const enqueuedAt = performance.now();
  const done = Promise.withResolvers<number>();
  let left = jobs;
  const handle = async (job: Job<unknown>): Promise<void> => {
    await work?.(job);
    if (--left === 0) done.resolve(performance.now());
  };
  const definition = eddy.defineWorker({ queues: [queue.handle(handle, { concurrency })], log: () => {} });
  const worker = await eddy.startWorker(definition, { broker, platform });
  const doneAt = await done.promise;
  await worker.stop();
  return { enqueue: (1_000 * jobs) / (enqueuedAt - startedAt), work: (1_000 * jobs) / (doneAt - enqueuedAt) };
}

async function compare(name: string, ...setups: [Setup, Setup]): Promise<void> {
  const runs = await alternate(
    Number(rounds),
    setups.map((setup) => () => measure(setup)),
  );
  for (const part of ["enqueue", "work"] as const) {
    const [one = 0, other = 0] = runs.map((all) => Math.round(median(all.map((rates) => rates[part]))));
    console.log(`${name}, ${part}: ${one} and ${other} jobs/s, ratio ${(one / other).toFixed(2)}`);
  }
}

async function threeSteps(job: Job<unknown>): Promise<void> {
  for (const name of ["a", "b", "c"]) await job.step(name, () => 1);
}

using release = unpack(commit);
for (const concurrency of [1, 16]) {
  const today = { root: ROOT, jobs: 20_000, concurrency };
  await compare(`today and ${commit}, concurrency ${concurrency}`, today, { ...today, root: release.root });
}
const plain = { root: ROOT, jobs: 3_000, concurrency: 16 };
await compare("with and without ids", { ...plain, hasIds: true }, plain);
await compare("indexed and plain", { ...plain, options: { index: true } }, plain);
await compare("three steps and plain", { ...plain, work: threeSteps }, plain);
await server.stop();
