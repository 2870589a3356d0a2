// needs: redis, nats, prometheus
// drain_alerts_live.test.ts is its long form.
/** Gives promtool the real metrics of apps that have only drains, with a cron every three of its minutes. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { program } from "../../support/programs/program.ts";
import { scratch } from "../cli/process.ts";
import { ALERTS, drainedApps, TOKEN } from "./drained_apps.ts";

setDefaultTimeout(180_000);
const CRONS = 8;
const MINUTES = 3 * (CRONS - 1);

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());

test.each(await drainedApps(stack))("$name", async ({ api, cron, alerts }) => {
  const series = new Map<string, string[]>();
  for (let index = 0; index < CRONS; index++) {
    await cron();
    const headers = { authorization: `Bearer ${TOKEN}` };
    const text = await (await api(new Request("http://localhost/metrics", { headers }))).text();
    for (const [, name, value] of text.matchAll(/^(eddy_\S+) (\S+)$/gm))
      series.getOrInsert(name, Array(CRONS).fill("_"))[index] = value;
  }

  const raised = {
    expr: `group by (alertname) (last_over_time(ALERTS{alertstate="firing"}[${MINUTES}m]))`,
    eval_time: `${MINUTES}m`,
    exp_samples: alerts.map((alert) => ({ labels: `{alertname="${alert}"}`, value: 1 })),
  };
  // Prometheus scrapes twice a minute, and one scrape fails.
  const scrapes = (values) => values.flatMap((value) => Array(6).fill(value)).with(20, "stale");
  const input_series = [...series].map(([series, values]) => ({ series, values: scrapes(values).join(" ") }));
  const tests = [{ interval: "30s", input_series, promql_expr_test: [raised] }];
  await using folder = await scratch({ "test.yml": JSON.stringify({ rule_files: [ALERTS], tests }) });
  const promtool = Bun.spawnSync([program("promtool"), "test", "rules", folder.file("test.yml")]);
  expect(promtool.exitCode, `${promtool.stdout}${promtool.stderr}`).toBe(0);
});
