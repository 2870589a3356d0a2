/**
 * Compares plain jobs on NATS with those of a release from 0.3.0 on, and jobs that have records with plain
 * ones. Prints the medians of runs that take turns on one server.
 *
 * `bun bench/programs/nats_release.ts [commit] [rounds]`
 *
 * @module
 */
import type * as Eddy from "../../runtimes/app/mod.ts";
import { startNats } from "../../tests/support/nats_server.ts";
import { ROOT, unpack } from "../../tests/upgrades/stored/releases.ts";
import { alternate } from "../support/alternate.ts";
import { median } from "../support/figures.ts";

interface Setup {
  readonly root: string;
  readonly jobs: number;
  readonly concurrency: number;
  readonly options?: object;
  readonly hasIds?: boolean;
}

/** Jobs per second. */
type Rates = Readonly<Record<"enqueue" | "work", number>>;

const [commit = "8689419b", rounds = "31"] = process.argv.slice(2);
const server = await startNats();

async function measure({ root, jobs, concurrency, options, hasIds }: Setup): Promise<Rates> {
  const { NatsBroker } = await import(`${root}/adapters/nats/mod.ts`);
  const { createJobs, queue }: typeof Eddy = await import(`${root}/runtimes/app/mod.ts`);
  const done = Promise.withResolvers<number>();
  let left = jobs;
  const handle = async (): Promise<void> => {
    if (--left === 0) done.resolve(performance.now());
  };
  const work = queue(crypto.randomUUID(), { dedupeWindow: 5_000 }).handle(handle, { concurrency });
  const broker = () => new NatsBroker({ url: server.url, ...options });
  const app = createJobs({ broker, queues: [work], log: () => {} });
  const bodies = Array.from({ length: jobs }, (_, body) => ({ body, ...(hasIds && { id: `${body}` }) }));
  const startedAt = performance.now();
  await app.enqueueMany(work, bodies);
  const enqueuedAt = performance.now();
  await app.start();
  const doneAt = await done.promise;
  await app.close();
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

using release = unpack(commit);
for (const concurrency of [1, 16]) {
  const today = { root: ROOT, jobs: 20_000, concurrency };
  await compare(`today and ${commit}, concurrency ${concurrency}`, today, { ...today, root: release.root });
}
const plain = { root: ROOT, jobs: 3_000, concurrency: 16 };
await compare("with and without ids", { ...plain, hasIds: true }, plain);
await compare("indexed and plain", { ...plain, options: { index: true } }, plain);
await server.stop();
