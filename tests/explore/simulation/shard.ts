/**
 * Runs some of the seeds in its own process: `shard.ts ENGINE FROM COUNT STEP [limits]`. Prints a line
 * for the start and the result of each seed. With `limits` it skips the worlds that have none.
 *
 * @module
 */

import { type EngineName, playOn } from "./engines.ts";
import { generatePlan } from "./generate.ts";
import { hasLimits } from "./generate_limits.ts";
import { ObjectWorld } from "./objects/load.ts";
import { FIRST_OBJECT_SEED, generateObjectPlan } from "./objects/plan.ts";

const [engine, from, count, step, only] = process.argv.slice(2);

for (let seed = Number(from), left = Number(count); left > 0; seed += Number(step)) {
  const plan = generatePlan(seed);
  if (only === "limits" && !hasLimits(plan)) continue;
  left -= 1;
  process.stdout.write(`seed ${seed}\n`);
  if (seed >= FIRST_OBJECT_SEED) {
    const result = new ObjectWorld(generateObjectPlan(seed)).play();
    process.stdout.write(`${JSON.stringify(await result)}\n`);
    continue;
  }
  const { violation, ms, starts, cutShort, requests } = await playOn(engine as EngineName, plan);
  const line = {
    seed,
    ms,
    starts,
    cutShort,
    requests,
    promised: violation?.promised,
    what: violation?.message,
  };
  process.stdout.write(`${JSON.stringify(line)}\n`);
}
process.exit(0);
