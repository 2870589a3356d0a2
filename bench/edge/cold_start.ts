/**
 * Measures a new process's start-up and first enqueue, for the README's file with `EDDY_DRAINS` on Redis.
 *
 * @module
 */
import { join, resolve } from "node:path";
import { alternate } from "../support/alternate.ts";
import { atMost, type Context } from "../support/bench.ts";
import { median, written } from "../support/figures.ts";
import { Scratch } from "../support/servers.ts";
import { edgeRedis } from "./brokers.ts";
import { bundle } from "./bundle.ts";
import { Isolate } from "./isolate.ts";

export const COLD_START = "README's file: cold start with one enqueue";

const MAX_RATIO = 3.4;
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
  const prepare = async (entry: string, drains?: string): Promise<() => Promise<ColdSample>> => {
    const script = join(folder, entry);
    await bundle({ entry, checkout: resolve(import.meta.dir, "../.."), hasNats: false, outfile: script });
    const EDDY_BROKER = `${redis.variables.UPSTASH_REDIS_REST_URL}?prefix=${drains}`;
    const variables = { ...redis.variables, EDDY_BROKER };
    const sample = async (): Promise<ColdSample> => {
      await using isolate = await Isolate.start({ script, flags: ["nodejs_compat"], variables, drains });
      await isolate.call("/emails", { method: "POST", body: EMAIL });
      await isolate.call("/done", { signal: AbortSignal.timeout(60_000) });
      return { processMs: await isolate.cpuMs(), mainThreadMs: isolate.mainThreadMs() };
    };
    // Creates the queue, and lets Redis learn the scripts.
    await sample();
    return sample;
  };
  const [bare = [], poking = [], draining = []] = await alternate(rounds, [
    await prepare("bare_readme.js"),
    await prepare("readme.js", "OnlyPoked"),
    await prepare("readme.js", "EddyQueue"),
  ]);

  const rowOf = (name: string, samples: readonly ColdSample[], key: keyof ColdSample) => {
    const value = median(samples.map((sample) => sample[key]));
    const bareMs = median(bare.map((sample) => sample[key]));
    const against = `bare: ${written(bareMs)} ms`;
    return { case: `${COLD_START}, ${name}`, value, unit: "ms CPU", against, ratio: value / bareMs };
  };
  const main = rowOf("main thread", poking, "mainThreadMs");
  context.row({ ...main, bar: atMost(main.ratio, MAX_RATIO, " ×") });
  context.row(rowOf("all threads", poking, "processMs"));
  context.row(rowOf("and its drain, all threads", draining, "processMs"));
}
