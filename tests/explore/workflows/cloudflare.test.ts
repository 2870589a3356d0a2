/**
 * Generated workflows end the same on Eddy and on Cloudflare's local Workflows engine.
 *
 * Cloudflare has no children, jobs, undos, text, `run.race` or `run.continue`. Timeouts of steps are left out
 * too, because its engine uses the real clock, and a busy machine would decide them.
 */
import { afterAll, expect, test } from "bun:test";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { sized } from "../../support/sized.ts";
import type { Report } from "./cloudflare_worker.ts";
import { EVERYTHING, type Features, generate, model, type Program } from "./program.ts";
import { World } from "./world.ts";

const SHARED: Features = {
  kinds: EVERYTHING.kinds.filter(
    (kind) => !["child", "plainChild", "enqueue", "log", "runRace"].includes(kind),
  ),
  behaviors: EVERYTHING.behaviors.filter((behavior) => behavior !== "slow" && behavior !== "hangs"),
  mostRounds: 1,
};
const AT_ONCE = 10;

const MAIN = `
import { WorkflowEntrypoint } from "cloudflare:workers";
import { NonRetryableError } from "cloudflare:workflows";
import { fetch, runProgram } from "./worker.js";
export class Programs extends WorkflowEntrypoint {
  run(event, step) { return runProgram(event, step, NonRetryableError); }
}
export default { fetch };`;

const { outputs } = await Bun.build({ entrypoints: [`${import.meta.dir}/cloudflare_worker.ts`] });
const miniflare = new Miniflare(
  convertV4MiniflareOptions({
    cf: false,
    compatibilityDate: "2026-04-01",
    modules: [
      { type: "ESModule", path: "main.js", contents: MAIN },
      { type: "ESModule", path: "worker.js", contents: await outputs[0]!.text() },
    ],
    workflows: { PROGRAMS: { name: "programs", className: "Programs" } },
    // Its engine prints each error that a step throws.
    handleStructuredLogs: () => {},
  }),
);
afterAll(() => miniflare.dispose());

async function onCloudflare(program: Program): Promise<Report> {
  const response = await fetch(await miniflare.ready, { method: "POST", body: JSON.stringify(program) });
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as Report;
}

async function onEddy(program: Program): Promise<Report> {
  const world = await new World(program).play();
  const { state, result = null } = await world.find();
  const attempts = Object.fromEntries(world.ledger.attempts);
  return { status: state === "done" ? "complete" : "errored", output: result, attempts };
}

test(
  "generated workflows have the same state, output and step runs",
  async () => {
    const seeds = Array.from({ length: sized(40, 300) }, (_, index) => index + 1);
    const counts = { complete: 0, errored: 0, attempts: 0, leftBehind: 0 };
    const compare = async (seed: number) => {
      const program = generate(seed, SHARED);
      const { racing } = model(program);
      const isCertain = (path: string) => !racing.some((node) => path.startsWith(`${node}/`));
      const shown = ({ attempts, ...rest }: Report) => ({
        seed,
        ...rest,
        attempts: Object.fromEntries(
          Object.entries(attempts).filter(([path]) => isCertain(path) && !path.startsWith("undo")),
        ),
      });
      const [theirs, ours] = await Promise.all([onCloudflare(program), onEddy(program)]);
      expect(shown(ours)).toEqual(shown(theirs));
      counts[theirs.status as "complete" | "errored"] += 1;
      for (const [path, count] of Object.entries(theirs.attempts))
        counts[isCertain(path) ? "attempts" : "leftBehind"] += count;
    };
    while (seeds.length > 0) await Promise.all(seeds.splice(0, AT_ONCE).map(compare));
    console.log(JSON.stringify(counts));
    expect(Math.min(...Object.values(counts))).toBeGreaterThan(0);
  },
  sized(120_000, 900_000),
);
