/** Tests the Grafana dashboard and the alerts with a real Prometheus, which scrapes a real worker. */

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createApp } from "../../../src/http/mod.ts";
import { queue, type RunningWorker } from "../../../src/mod.ts";
import { startTemplate } from "../../hosts/workers/free_plan.ts";
import { pageAt } from "../../support/pages.ts";
import { defineWorker, Producer, startWorker } from "../../support/parts.ts";
import { program } from "../../support/programs/program.ts";
import { PrometheusServer } from "../../support/prometheus_server.ts";
import { memoryBroker, platform } from "../http/fixture.ts";

// The first run downloads Prometheus.
setDefaultTimeout(180_000);

const FOLDER = resolve(import.meta.dir, "../../../monitoring");
const ALERTS = join(FOLDER, "alerts.yml");

interface Panel {
  readonly id: number;
  readonly title: string;
  readonly type: string;
  readonly description: string;
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number; readonly h: number };
  readonly targets: readonly { readonly refId: string; readonly expr: string }[];
}

interface Dashboard {
  readonly uid: string;
  readonly schemaVersion: number;
  readonly panels: readonly Panel[];
  readonly templating: {
    readonly list: readonly { readonly name: string; readonly query: string | { readonly query: string } }[];
  };
}

interface Rule {
  readonly alert: string;
  readonly expr: string;
}

const dashboard: Dashboard = await Bun.file(join(FOLDER, "grafana.json")).json();
const { groups } = Bun.YAML.parse(await readFile(ALERTS, "utf8")) as { groups: { rules: Rule[] }[] };
const rules = groups.flatMap((group) => group.rules);

describe("next to a worker", () => {
  const work = queue("work");
  const broker = memoryBroker();
  let worker: RunningWorker;
  let server: ReturnType<typeof Bun.serve>;
  let prometheus: PrometheusServer;
  let folder: string;
  /** Only a Worker with too many queues for one scrape has `eddy_omitted_queues`. */
  let crowded: Awaited<ReturnType<typeof startTemplate>>;

  beforeAll(async () => {
    folder = await mkdtemp(join(tmpdir(), "eddy-token-"));
    const tokenFile = join(folder, "eddy-read-token");
    await writeFile(tokenFile, "read-token\n");
    const definition = defineWorker({ queues: [work.handle(() => {})] });
    worker = await startWorker(definition, { broker, platform });
    const tokens = { requireToken: true, token: "full-token", readToken: "read-token" };
    const { fetch } = createApp({ definition, broker, platform, worker, ...tokens });
    server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => fetch(request) });
    crowded = await startTemplate({ queues: 60 });
    const crowdedJob = {
      job_name: "crowded",
      // A busy machine needs many seconds for this scrape, and the timeout cannot exceed the interval.
      scrape_interval: "20s",
      scrape_timeout: "20s",
      authorization: { credentials: "test" },
      static_configs: [{ targets: [(await crowded.workerd.url()).host] }],
    };
    const config = await readFile(join(FOLDER, "prometheus.yml"), "utf8");
    prometheus = await PrometheusServer.start(
      config
        .replace("127.0.0.1:8787", `127.0.0.1:${server.port}`)
        .replace("scrape_configs:", `$&\n  - ${JSON.stringify(crowdedJob)}`)
        .replace("alerts.yml", ALERTS)
        // The lines for a worker with a token.
        .replace("# authorization:", "authorization:")
        .replace("#   credentials_file: eddy-read-token", `  credentials_file: ${tokenFile}`)
        .replace("15s", "100ms"),
    );
  });
  afterAll(async () => {
    await prometheus.stop();
    await crowded[Symbol.asyncDispose]();
    await server.stop(true);
    await worker.stop();
    await broker.close();
    await rm(folder, { recursive: true });
  });

  /** Runs jobs until the expression has numbers. */
  async function expectNumbers(expression: string): Promise<void> {
    const producer = new Producer({ broker, platform });
    for (;;) {
      await producer.enqueue(work, "hush");
      const series = await prometheus.query(expression);
      if (series.length > 0 && series.every(({ value }) => value[1] !== "NaN")) return;
      await Bun.sleep(200);
    }
  }

  test("every expression of the dashboard has numbers", async () => {
    const expressions = dashboard.panels.flatMap(({ targets }) => targets.map(({ expr }) => expr));
    expect(expressions.length).toBeGreaterThan(10);
    for (const expression of expressions) {
      await expectNumbers(expression.replaceAll("$__rate_interval", "1m").replaceAll("$queue", ".*"));
    }
  });

  test("every alert reads metrics that exist", async () => {
    expect(rules.length).toBeGreaterThan(5);
    for (const { expr } of rules) {
      await prometheus.query(expr);
      // Without its threshold, an alert has numbers also while all is well.
      await expectNumbers(expr.replace(/^absent\((.*)\)$/, "$1").replace(/ (?:>|==) [\d.]+$/, ""));
    }
  });

  test("every metric in the documentation exists", async () => {
    const { text } = pageAt("docs/reference/monitoring.md");
    const names = new Set([...text.matchAll(/`(eddy_\w+)/g)].map(([, name]) => name as string));
    expect(names.size).toBeGreaterThan(10);
    for (const name of names) await expectNumbers(`{__name__=~"${name}(_count)?"}`);
  });
});

async function promtool(...args: string[]): Promise<void> {
  const child = Bun.spawn([program("promtool"), ...args], { stdout: "pipe", stderr: "pipe" });
  const output = (await new Response(child.stdout).text()) + (await new Response(child.stderr).text());
  expect({ code: await child.exited, output }).toEqual({ code: 0, output });
}

describe("the alerts", () => {
  const WORKER = '{job="eddy",instance="a",queue="work"}';
  const runs = (state: string) => `eddy_queue_runs{job="eddy",instance="a",queue="work",state="${state}"}`;
  /** For each alert, series with a value per minute that cause it, and the minute from which it is there. */
  const CAUSES: Record<string, { series: Record<string, string>; from: number }> = {
    EddyNoMetrics: { series: {}, from: 5 },
    EddyBrokerDown: { series: { 'eddy_broker_up{job="eddy",instance="a"}': "0x30" }, from: 2 },
    EddyUnreadableQueue: { series: { [`eddy_queue_unreadable${WORKER}`]: "1x30" }, from: 2 },
    EddyOmittedQueues: { series: { 'eddy_omitted_queues{job="eddy",instance="a"}': "6x30" }, from: 5 },
    EddyDeadLetters: {
      series: { 'eddy_queue_jobs{job="eddy",instance="a",queue="work",state="dead"}': "0 0 0 2x27" },
      from: 3,
    },
    EddyFailingSteps: {
      series: {
        [`eddy_queue_failed_steps_total${WORKER}`]: "0 0 0 5+5x27",
        [`eddy_queue_runs_total${WORKER}`]: "0 0 0 5+5x27",
      },
      from: 3,
    },
    EddyBlockedRuns: { series: { [runs("blocked")]: "0 0 1x28" }, from: 2 },
    EddyWorkNotUndone: { series: { [runs("not_undone")]: "0 0 1x28" }, from: 2 },
    EddyOldJobs: { series: { [`eddy_queue_oldest_seconds${WORKER}`]: "600+60x30" }, from: 6 },
    EddyNotDrained: { series: { [`eddy_queue_undrained_seconds${WORKER}`]: "0 300+60x29" }, from: 6 },
    EddyManyFailures: {
      series: {
        [`eddy_started_total${WORKER}`]: "0+10x30",
        [`eddy_retried_total${WORKER}`]: "0+2x30",
        [`eddy_dead_total${WORKER}`]: "0+1x30",
      },
      from: 16,
    },
    EddyLostLeases: { series: { [`eddy_lost_total${WORKER}`]: "0 0 0 0 1x26" }, from: 4 },
  };
  /** `drain_alerts.test.ts` has the other alerts of drains. */
  const IN_DRAINS = ["eddy_queue_lost_total", "eddy_queue_recent_lost"].map(
    (name) => ["EddyLostLeases", { series: { [name + WORKER]: "0 0 0 0 1x26" }, from: 4 }] as const,
  );
  /** A worker with which all is well. */
  const HEALTHY: Record<string, string> = {
    [`eddy_claims_total${WORKER}`]: "0+100x30",
    [`eddy_started_total${WORKER}`]: "0+100x30",
    [`eddy_retried_total${WORKER}`]: "0+5x30",
    [`eddy_failed_steps_total${WORKER}`]: "0+5x30",
    [runs("retrying")]: "2x30",
    [`eddy_dead_total${WORKER}`]: "0x30",
    [`eddy_lost_total${WORKER}`]: "0x30",
    [`eddy_queue_oldest_seconds${WORKER}`]: "0 60 0 500x27",
    'eddy_queue_jobs{job="eddy",instance="a",queue="work",state="dead"}': "0x30",
    'eddy_queue_jobs{job="eddy",instance="a",queue="work",state="ready"}': "1000x30",
    'eddy_broker_up{job="eddy",instance="a"}': "1 0 1x28",
  };

  const seriesOf = (values: Record<string, string>) =>
    Object.entries(values).map(([series, text]) => ({ series, values: text }));

  test("are valid", () => promtool("check", "rules", "--lint=all", "--lint-fatal", ALERTS));

  test("fire when they should, and not before", async () => {
    expect(Object.keys(CAUSES).sort()).toEqual(rules.map(({ alert }) => alert).sort());
    const firing = [...Object.entries(CAUSES), ...IN_DRAINS].map(([alert, { series, from }]) => ({
      interval: "1m",
      input_series: seriesOf(series),
      promql_expr_test: [from - 1, from].map((minute) => ({
        expr: `count(ALERTS{alertname="${alert}",alertstate="firing"})`,
        eval_time: `${minute}m`,
        exp_samples: minute < from ? [] : [{ labels: "{}", value: 1 }],
      })),
    }));
    const silent = {
      interval: "1m",
      input_series: seriesOf(HEALTHY),
      promql_expr_test: [{ expr: 'ALERTS{alertstate="firing"}', eval_time: "30m", exp_samples: [] }],
    };
    const folder = await mkdtemp(join(tmpdir(), "eddy-alerts-"));
    const file = join(folder, "test.yml");
    // JSON is YAML too.
    const tests = { rule_files: [ALERTS], evaluation_interval: "1m", tests: [...firing, silent] };
    await Bun.write(file, JSON.stringify(tests));
    await promtool("test", "rules", file);
    await rm(folder, { recursive: true });
  });
});

describe("the dashboard", () => {
  const { panels, templating } = dashboard;

  test("has panels with a place of their own, a title and a description", () => {
    expect(new Set(panels.map(({ id }) => id)).size).toBe(panels.length);
    const taken = new Set<string>();
    for (const { title, description, type, targets, gridPos } of panels) {
      expect([title, description].map((text) => text.length > 3)).toEqual([true, true]);
      expect(["stat", "timeseries"]).toContain(type);
      expect(new Set(targets.map(({ refId }) => refId)).size).toBe(targets.length);
      expect(gridPos.x + gridPos.w).toBeLessThanOrEqual(24);
      for (let x = gridPos.x; x < gridPos.x + gridPos.w; x += 1)
        for (let y = gridPos.y; y < gridPos.y + gridPos.h; y += 1) {
          expect(taken).not.toContain(`${x}:${y}`);
          taken.add(`${x}:${y}`);
        }
    }
  });

  test("defines the variables that it uses", () => {
    const known = new Set(["__rate_interval", "__all", ...templating.list.map(({ name }) => name)]);
    const used = [...JSON.stringify(dashboard).matchAll(/\$\{?(\w+)/g)].map(([, name]) => name as string);
    expect(used).toContain("datasource");
    expect(used.filter((name) => !known.has(name))).toEqual([]);
  });
});
