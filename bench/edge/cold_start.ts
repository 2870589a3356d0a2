/**
 * Measures a new process's start-up and first enqueue, for the README's file with `EDDY_DRAINS` on Redis.
 * Beside it run a bare Worker, an earlier release, and an app that leaves its jobs to another Worker.
 *
 * @module
 */
import { join, resolve } from "node:path";
import { shuffled } from "../support/alternate.ts";
import { atMost, type Context } from "../support/bench.ts";
import { unpackForWorkers } from "../support/earlier.ts";
import { median, written } from "../support/figures.ts";
import { Scratch } from "../support/servers.ts";
import { edgeRedis } from "./brokers.ts";
import { bundle } from "./bundle.ts";
import { Isolate, type IsolateOptions } from "./isolate.ts";
import { bundleRecipe } from "./recipe.ts";

export const COLD_START = "README's file: cold start with one enqueue";

const MAX_RATIO = 3.4;
const EARLIER = { version: "0.7.0", commit: "99d39dbd", maxRatio: 0.85 };
const EMAIL = JSON.stringify({ to: "ada@example.com", subject: "Hello" });

/** CPU times in milliseconds. */
interface ColdSample {
  readonly processMs: number;
  readonly mainThreadMs: number;
}

export async function measureColdStart(context: Context, rounds: number): Promise<void> {
  context.progress(COLD_START);
  await using stack = new AsyncDisposableStack();
  const redis = stack.use(await edgeRedis());
  const { folder } = stack.adopt(new Scratch(), (scratch) => scratch.remove());
  const earlier = stack.use(unpackForWorkers(EARLIER.commit));
  const bundled = async (entry: string, checkout = resolve(import.meta.dir, "../..")): Promise<string> => {
    const outfile = join(folder, `${crypto.randomUUID()}.js`);
    await bundle({ entry, checkout, hasNats: false, outfile });
    return outfile;
  };
  let prefixes = 0;
  const optionsOf = (script: string): IsolateOptions => {
    const EDDY_BROKER = `${redis.variables.UPSTASH_REDIS_REST_URL}?prefix=p${prefixes++}`;
    return {
      script,
      flags: ["nodejs_compat"],
      variables: { ...redis.variables, EDDY_BROKER, EDDY_TOKEN: "a-token-for-this-bench" },
    };
  };
  const prepare = async (
    script: string,
    own?: Partial<IsolateOptions>,
  ): Promise<() => Promise<ColdSample>> => {
    const options = { ...optionsOf(script), ...own };
    const sample = async (): Promise<ColdSample> => {
      await using isolate = await Isolate.start(options);
      await isolate.call("/emails", { method: "POST", body: EMAIL });
      // The recipe's app has no such route, but pays for the request like the others.
      await fetch(`http://127.0.0.1:${isolate.port}/done`, { signal: AbortSignal.timeout(60_000) });
      return { processMs: await isolate.cpuMs(), mainThreadMs: isolate.mainThreadMs() };
    };
    // Creates the queue, and lets Redis learn the scripts.
    await sample();
    return sample;
  };
  const readme = await bundled("readme.js");
  const JOBS = stack.use(await Isolate.start(optionsOf(await bundleRecipe("jobs", folder))));
  const [bare = [], before = [], poking = [], draining = [], client = []] = await shuffled(rounds, [
    await prepare(await bundled("bare_readme.js")),
    await prepare(await bundled("readme.js", earlier.root), { drains: "OnlyPoked" }),
    await prepare(readme, { drains: "OnlyPoked" }),
    await prepare(readme, { drains: "EddyQueue" }),
    await prepare(await bundleRecipe("app", folder), { services: { JOBS } }),
  ]);

  const rowOf = (name: string, samples: ColdSample[], key: keyof ColdSample, other = bare) => {
    const value = median(samples.map((sample) => sample[key]));
    const otherMs = median(other.map((sample) => sample[key]));
    const against = `${other === bare ? "bare" : EARLIER.version}: ${written(otherMs)} ms`;
    return { case: name, value, unit: "ms CPU", against, ratio: value / otherMs };
  };
  for (const [row, maxRatio] of [
    [rowOf(`${COLD_START}, main thread`, poking, "mainThreadMs"), MAX_RATIO],
    [rowOf(`${COLD_START}, since ${EARLIER.version}`, poking, "mainThreadMs", before), EARLIER.maxRatio],
    [rowOf("App with eddy/client: cold start with one enqueue, main thread", client, "mainThreadMs"), 1],
  ] as const)
    context.row({ ...row, bar: atMost(row.ratio, maxRatio, " ×") });
  context.row(rowOf(`${COLD_START}, all threads`, poking, "processMs"));
  context.row(rowOf(`${COLD_START}, and its drain, all threads`, draining, "processMs"));
  context.note(
    `Cold starts are medians of ${rounds} shuffled rounds. The app with eddy/client calls a Worker in another process, which is not counted.`,
  );
}
