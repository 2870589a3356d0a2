// needs: redis, nats, prometheus, release
// drain_alerts.test.ts is its short form.
/** A real Prometheus watches apps that have only drains. The alerts are unchanged, so this takes 16 minutes. */
import { expect, test } from "bun:test";
import { PrometheusServer } from "../../support/prometheus_server.ts";
import { ALERTS, drainedApps, TOKEN } from "./drained_apps.ts";

const CRON_MS = 30_000;
/** Twice the time after which the slowest alert fires. */
const MAX_CRONS = 64;

test("failing apps raise their alerts, and healthy ones raise none", async () => {
  await using stack = new AsyncDisposableStack();
  const apps = await drainedApps(stack);
  const scrape_configs = apps.map(({ name, api }) => {
    const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => api(request) });
    stack.defer(() => server.stop(true));
    const static_configs = [{ targets: [server.url.host] }];
    return { job_name: name, authorization: { credentials: TOKEN }, static_configs };
  });
  const global = { scrape_interval: "15s", evaluation_interval: "15s" };
  const config = JSON.stringify({ global, rule_files: [ALERTS], scrape_configs });
  const prometheus = stack.adopt(await PrometheusServer.start(config), (one) => one.stop());

  const expected = apps.flatMap(({ name, alerts }) => alerts.map((alert) => `${name}: ${alert}`)).sort();
  let raised: string[] = [];
  for (let crons = 0; crons < MAX_CRONS && !expected.every((one) => raised.includes(one)); crons++) {
    const next = Bun.sleep(CRON_MS);
    // On a stalled machine a cron can time out. As on a host, the next one goes on.
    for (const { cron } of apps) await cron().catch((error) => console.warn(error.message));
    await next;
    const series = await prometheus.query('last_over_time(ALERTS{alertstate="firing"}[1h])');
    raised = series.map(({ metric }) => `${metric.job}: ${metric.alertname}`).sort();
  }
  expect(raised).toEqual(expected);
  expect(await prometheus.query("eddy_broker_up == 1")).toHaveLength(apps.length);
}, 3_600_000);
