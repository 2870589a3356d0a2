/**
 * Measures saved steps per second on one Postgres, beside DBOS and OpenWorkflow.
 *
 * @module
 */
import { startPostgres } from "../../tests/support/postgres_server.ts";
import type { StepsParams } from "../children/steps.ts";
import { alternate } from "../support/alternate.ts";
import type { Bench } from "../support/bench.ts";
import { runChild } from "../support/child.ts";
import { median, written } from "../support/figures.ts";
import { peer } from "../support/peers.ts";
import { newDatabase } from "../support/servers.ts";

/** `bar` is the ratio that Eddy should reach. */
const PEERS = [
  { engine: "dbos", title: "DBOS", module: "@dbos-inc/dbos-sdk", bar: 3 },
  { engine: "openworkflow", title: "OpenWorkflow", module: "openworkflow", bar: 2 },
] as const;

export const steps: Bench = {
  name: "steps",
  title: "steps per second on Postgres, compared with DBOS and OpenWorkflow",
  async run(context) {
    const server = await startPostgres("autovacuum=off");
    try {
      for (const concurrency of [1, 16]) {
        const quickWaves = concurrency === 1 ? 10 : 2;
        const load = {
          concurrency,
          steps: context.pick(100, 100, 2),
          waves: context.pick(5 * quickWaves, quickWaves, 1),
        };
        const rateOf = (engine: StepsParams["engine"]) => async (): Promise<number> => {
          context.progress(`${engine}, concurrency ${concurrency}`);
          const params: StepsParams = { ...load, engine, url: await newDatabase(server, "on") };
          const { ms } = await runChild<{ ms: number }>("steps.ts", params);
          return (concurrency * load.steps * load.waves * 1000) / ms;
        };
        const rates = await alternate(context.rounds, [
          rateOf("eddy"),
          ...PEERS.map(({ engine }) => rateOf(engine)),
        ]);
        const [value = 0, ...others] = rates.map(median);
        for (const [n, { title, module, bar }] of PEERS.entries()) {
          const other = others[n] as number;
          context.row({
            case: `jobs of ${load.steps} steps, concurrency ${concurrency}, beside ${title}`,
            value,
            unit: "steps/s",
            against: `${peer(title, module)}: ${written(other)}`,
            ratio: value / other,
            bar: { text: `≥ ${bar} ×`, met: value >= bar * other },
          });
        }
      }
    } finally {
      await server.stop();
    }
    context.note("Each step is on the disk before the next one starts. All run on Bun, with pools of 10.");
  },
};
