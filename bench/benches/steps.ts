/**
 * Measures saved steps per second of workflows: beside the last release, and on Postgres beside DBOS and
 * OpenWorkflow.
 *
 * @module
 */
import { startNats } from "../../tests/support/nats_server.ts";
import { startPostgres } from "../../tests/support/postgres_server.ts";
import { startRedis } from "../../tests/support/redis_server.ts";
import { ROOT, unpack } from "../../tests/upgrades/stored/releases.ts";
import type { StepsParams } from "../children/steps.ts";
import { alternate } from "../support/alternate.ts";
import type { Bench, Context } from "../support/bench.ts";
import { runChild } from "../support/child.ts";
import { median, written } from "../support/figures.ts";
import { peer } from "../support/peers.ts";
import { newDatabase, Scratch } from "../support/servers.ts";

interface Rival {
  readonly engine: StepsParams["engine"];
  readonly title: string;
  readonly module?: string;
  /** The ratio that workflows should reach. */
  readonly bar: number;
}

const RELEASE = { commit: "8689419b", title: "Eddy 0.11.0" } as const;
const PEERS: readonly Rival[] = [
  { engine: "dbos", title: "DBOS", module: "@dbos-inc/dbos-sdk", bar: 3 },
  { engine: "openworkflow", title: "OpenWorkflow", module: "openworkflow", bar: 2 },
];

/** @param empty returns the URL of a broker without jobs. */
async function compare(
  context: Context,
  name: string,
  rivals: readonly Rival[],
  empty: () => string | Promise<string>,
): Promise<void> {
  for (const concurrency of [1, 16]) {
    const quickWaves = concurrency === 1 ? 10 : 2;
    const load = {
      concurrency,
      steps: context.pick(100, 100, 2),
      waves: context.pick(5 * quickWaves, quickWaves, 1),
    };
    const rateOf = (engine: StepsParams["engine"]) => async (): Promise<number> => {
      context.progress(`${name}, concurrency ${concurrency}`);
      const params: StepsParams = { ...load, engine, url: await empty() };
      const { ms } = await runChild<{ ms: number }>("steps.ts", params);
      return (concurrency * load.steps * load.waves * 1000) / ms;
    };
    const rates = await alternate(context.rounds, [
      rateOf({ root: ROOT }),
      ...rivals.map(({ engine }) => rateOf(engine)),
    ]);
    const [value = 0, ...others] = rates.map(median);
    for (const [n, { title, module, bar }] of rivals.entries()) {
      const other = others[n] as number;
      context.row({
        case: `${name}, concurrency ${concurrency}, beside ${title}`,
        value,
        unit: "steps/s",
        against: `${module ? peer(title, module) : title}: ${written(other)}`,
        ratio: value / other,
        bar: { text: `≥ ${bar} ×`, met: value >= bar * other },
      });
    }
  }
}

export const steps: Bench = {
  name: "steps",
  title: "steps per second of workflows, compared with the last release, DBOS and OpenWorkflow",
  async run(context) {
    await using stack = new AsyncDisposableStack();
    const scratch = stack.adopt(new Scratch(), (one) => one.remove());
    const { root } = stack.use(unpack(RELEASE.commit));
    const release: Rival = { engine: { root }, title: RELEASE.title, bar: 0.9 };
    await compare(context, "SQLite", [release], () => `sqlite:${scratch.file()}`);
    const redis = stack.adopt(await startRedis(), (one) => one.stop());
    await compare(context, "Redis", [release], async () => {
      await redis.command("FLUSHALL");
      return redis.url;
    });
    const postgres = stack.adopt(await startPostgres("autovacuum=off"), (one) => one.stop());
    await compare(context, "Postgres", [release, ...PEERS], () => newDatabase(postgres, "on"));
    await compare(
      context,
      "NATS",
      [release],
      async () => stack.adopt(await startNats(), (one) => one.stop()).url,
    );
    context.note(
      "Each step is saved before the next one starts. All run on Bun, with pools of 10 on Postgres.",
    );
  },
};
