/**
 * `npm run chaos -- --adapter A --seconds N`: runs chaos on a real broker and prints a table. Exits with 1 if
 * a promise was broken.
 *
 * @module
 */
import { runScript } from "../../support/script.ts";
import { runClusterChaos } from "./cluster/run.ts";
import { ADAPTERS, type AdapterName } from "./engines.ts";
import { FAMILY_ADAPTERS, runFamilies } from "./families/run.ts";
import { broken, ending, reasons, table } from "./report.ts";
import { type ChaosOptions, runChaos } from "./run.ts";
import { runWorkflows } from "./workflows/run.ts";

async function onEach(
  all: readonly AdapterName[],
  run: (options: ChaosOptions) => Promise<{ readonly problems: readonly string[] }>,
  { only, ...options }: Omit<ChaosOptions, "adapter"> & { readonly only: string | undefined },
): Promise<0 | 1> {
  const adapters = all.filter((adapter) => adapter === (only ?? adapter));
  if (adapters.length === 0) throw new Error(`This runs on ${all.join(", ")}, not on ${only}`);
  const lines: string[] = [];
  for (const adapter of adapters) {
    const { problems, ...counts } = await run({ adapter, ...options });
    console.log(`${adapter}, seed ${options.seed}: ${JSON.stringify(counts)}`);
    lines.push(...problems.map((line) => `${adapter}: ${line}`));
  }
  console.log([...lines, ending(lines)].join("\n"));
  return lines.length === 0 ? 0 : 1;
}

async function cluster(): Promise<0 | 1> {
  const options = { jobs: 20_000, leaderKills: 12 };
  const { problems, ...report } = await runClusterChaos(options);
  const counts = JSON.stringify({ ...options, ...report }, (_, one) =>
    Array.isArray(one) ? one.length : one,
  );
  console.log([counts, ...problems, ending(problems)].join("\n"));
  return problems.length === 0 ? 0 : 1;
}

await runScript({
  name: "chaos",
  summary: "Kill, freeze and restart producers, workers and the server",
  about:
    "All at once, with faults of the network, by a seed; a ledger kept apart checks that each accepted job was finished.",
  exits: { 0: "PASS: every promise was kept", 1: "FAIL: a promise was broken, or the run itself failed" },
  flags: {
    adapter: { kind: "choice", of: ADAPTERS, help: "the engine; without it one after the other" },
    families: {
      kind: "switch",
      help: "run workflows with signals and several generations of children, on sqlite, redis and postgres",
    },
    workflows: { kind: "switch", help: "run workflows with undo, children and large values" },
    cluster: { kind: "switch", help: "run steps on a cluster of three NATS servers" },
    seconds: { kind: "count", unit: "seconds", least: 1, default: 120, help: "how long the faults last" },
    workers: { kind: "count", unit: "", least: 1, default: 3, help: "how many workers, where there are any" },
    producers: { kind: "count", unit: "", least: 1, default: 2, help: "how many producers" },
    seed: {
      kind: "count",
      unit: "",
      least: 1,
      help: "draws what happens when; drawn and printed without it",
    },
  },
  async run({ flags }) {
    const { seconds, workers, producers, seed = 1 + (Date.now() % 1_000_000) } = flags;
    if (flags.cluster) return await cluster();
    const options = { only: flags.adapter, seconds, seed, workers, producers };
    if (flags.families) return await onEach(FAMILY_ADAPTERS, runFamilies, options);
    if (flags.workflows) return await onEach(ADAPTERS, runWorkflows, options);
    const reports = [];
    for (const adapter of ADAPTERS) {
      if (flags.adapter !== undefined && flags.adapter !== adapter) continue;
      console.log(`${adapter}: ${seconds} s of faults, seed ${seed}`);
      const say = (line: string) => console.log(`  ${line}`);
      reports.push(await runChaos({ adapter, seconds, seed, workers, producers, say }));
    }
    console.log(table(reports));
    console.log(reasons(reports));
    const lines = reports.flatMap((one) => broken(one).map((line) => `${one.adapter}: ${line}`));
    for (const line of lines) console.log(line);
    console.log(ending(lines));
    return lines.length === 0 ? 0 : 1;
  },
});
