// needs: postgres, redis, prometheus, browser
/** Breaks examples/shop in five ways. Sentry's real SDKs, the first page and a real Prometheus must notice. */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { cp, mkdir, mkdtemp, rm } from "node:fs/promises";
import { join } from "node:path";
import { startStripe } from "../../../examples/shop/local/stripe.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { freePort } from "../../support/kept_server.ts";
import { linkPackages } from "../../support/linked_packages.ts";
import { pageAt } from "../../support/pages.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { PrometheusServer } from "../../support/prometheus_server.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";
import { sees, textsOf } from "../dashboard/reading.ts";

setDefaultTimeout(400_000);
const ROOT = join(import.meta.dir, "../../..");
const TOKENS = { EDDY_TOKEN: "the-full-token", EDDY_HTTP_READ_TOKEN: "the-read-token" };

const servers = new AsyncDisposableStack();
afterAll(() => servers.disposeAsync());
const browser = servers.adopt(await startBrowser(), (one) => one.close());
const postgres = servers.adopt(await startPostgres(), (one) => one.stop());
const sql = servers.adopt(postgres.client(1), (one) => one.end());
await sql.file(join(ROOT, "examples/shop/schema.sql"));

/** The manual's lines, up to `createJobs`, and its option. */
function recipe(sdk: string) {
  const code = pageAt("docs/recipes/error-reports.md")
    .text.split(/```\w*\n/)
    .find((block) => block.includes(`from "${sdk}"`));
  const [head, option] = code!.replace(/.*"eddy\/app";\n/, "").split("export const jobs = createJobs({");
  return { head: head!, option: option!.slice(option!.indexOf("onError"), option!.lastIndexOf("}")) };
}

/** Copies the shop, with Sentry, the dashboard, and a route that stands for a broken deploy. */
async function brokenShop(stack: AsyncDisposableStack, sdk: string) {
  await mkdir(join(ROOT, ".eddy"), { recursive: true });
  const folder = stack.adopt(await mkdtemp(join(ROOT, ".eddy/shop-")), (one) => rm(one, { recursive: true }));
  await cp(join(ROOT, "examples/shop"), folder, {
    recursive: true,
    filter: (path) => !/\.test\.|(node_modules|package\.json)$/.test(path),
  });
  linkPackages(folder);
  const patch = async (name: string, ...changes: [string, string][]) => {
    let text = await Bun.file(join(folder, name)).text();
    for (const [from, to] of changes) {
      expect(text).toContain(from);
      text = text.replace(from, () => to);
    }
    await Bun.write(join(folder, name), text);
  };
  const { head, option } = recipe(sdk);
  await patch(
    "jobs.ts",
    ["export const mails", `${head}\nexport const deploy = { broken: "" };\nexport const mails`],
    ["  onFailure: alerts,", `  onFailure: alerts,\n${option}`],
    ['"charge",', 'deploy.broken === "rename" ? "pay" : "charge",'],
    [
      "const { status } =",
      'if (deploy.broken === "refund") throw new PermanentError("<img src=x> Refunds are off");\nconst { status } =',
    ],
    ["db.insert(purchases)", 'db.insert(deploy.broken === "step" ? renamed : purchases)'],
    ["{ purchases,", "{ purchases, renamed,"],
  );
  await patch("db.ts", [
    "export const customers",
    'export const renamed = pgTable("sales", { tenant: text() });\nexport const customers',
  ]);
  await patch(
    "routes.ts",
    ["{ jobs,", "{ deploy, jobs,"],
    [
      "routes.onError(",
      `const dashboard = jobs.dashboard({ basePath: "/eddy" });
      routes.all("/eddy/*", (c) => dashboard(c.req.raw));
      routes.post("/deploy", async (c) => {
        deploy.broken = await c.req.text();
        if (deploy.broken === "no cron") await jobs.close();
        if (deploy.broken === "later") {
          const { now } = Date;
          Date.now = () => now() + 360_000;
        }
        if (deploy.broken.startsWith("object")) await c.env.EDDY_QUEUE.get(c.env.EDDY_QUEUE.idFromName("mails")).refuseWrites(deploy.broken === "object full");
        return c.text("");
      });
      routes.onError(`,
    ],
  );
  await patch("worker.ts", [
    "jobs.QueueObject {}",
    `jobs.QueueObject {
      constructor(ctx, env) {
        super(ctx, env);
        this.sql = ctx.storage.sql;
      }
      refuseWrites(isFull) {
        for (const { name } of this.sql.exec("select name from sqlite_master where type = 'table' and name like 'eddy%'").toArray())
          for (const verb of ["insert", "update"])
            this.sql.exec(isFull ? \`create trigger \${verb}_\${name} before \${verb} on \${name} begin select raise(abort, 'Exceeded allowed rows written'); end\` : \`drop trigger \${verb}_\${name}\`);
      }
    }`,
  ]);
  return folder;
}

/** Receives Sentry's envelopes. */
function localSentry(stack: AsyncDisposableStack) {
  const events: { extra?: Record<string, unknown>; exception: { values: { value: string }[] } }[] = [];
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const bytes = await request.bytes();
      const text = Buffer.from(
        request.headers.has("content-encoding") ? Bun.gunzipSync(bytes) : bytes,
      ).toString();
      events.push(
        ...text.split("\n").flatMap((line) => (line.includes('"exception"') ? JSON.parse(line) : [])),
      );
      return Response.json({});
    },
  });
  stack.defer(() => server.stop(true));
  return { events, SENTRY_DSN: `http://key@127.0.0.1:${server.port}/1` };
}

interface Host {
  readonly url: string;
  /** Runs the cron, if there is one. */
  tick?(): Promise<unknown>;
  refuseWrites(isOn: boolean): Promise<unknown>;
  readonly storeSays: string;
  readonly hasCron: boolean;
}

async function deployTo(url: string, broken: string) {
  const response = await fetch(`${url}/deploy`, { method: "POST", body: broken });
  expect([response.status, await response.text()]).toEqual([200, ""]);
}

const HOSTS: Record<string, (stack: AsyncDisposableStack, env: Record<string, string>) => Promise<Host>> = {
  async "Node with Postgres"(stack, env) {
    await sql`create database jobs`;
    const PORT = String(await freePort());
    const EDDY_BROKER = postgres.url.replace(/\/\w+$/, "/jobs");
    const server = join(await brokenShop(stack, "@sentry/node"), "server.ts");
    const child = Bun.spawn([join(ROOT, "node_modules/.bin/node"), server], {
      env: { ...process.env, ...env, PORT, EDDY_BROKER, DATABASE_URL: postgres.url },
      stdout: "ignore",
      stderr: "ignore",
    });
    stack.defer(async () => {
      child.kill("SIGKILL");
      await child.exited;
    });
    const url = `http://127.0.0.1:${PORT}`;
    await until("the shop listens", () => fetch(url).then(Boolean, () => false));
    return {
      url,
      hasCron: true,
      storeSays: "read-only",
      async refuseWrites(isOn) {
        await sql.unsafe(`alter database jobs set default_transaction_read_only = ${isOn}`);
        await sql`select pg_terminate_backend(pid) from pg_stat_activity where datname = 'jobs'`;
      },
    };
  },
  async "workerd with Redis and a cron"(stack, env) {
    const { gateway, server } = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
    const redis = { UPSTASH_REDIS_REST_URL: gateway.url, UPSTASH_REDIS_REST_TOKEN: gateway.token };
    const workerd = await startWorkerd(stack, { ...env, ...redis }, {});
    const nobody = String(await freePort());
    return {
      url: (await workerd.url()).origin,
      tick: () => workerd.scheduled(),
      hasCron: true,
      storeSays: "read",
      refuseWrites: (isOn) => server.command("REPLICAOF", ...(isOn ? ["127.0.0.1", nobody] : ["NO", "ONE"])),
    };
  },
  async "workerd with Durable Objects"(stack, env) {
    const url = (await (await startWorkerd(stack, env, { EDDY_QUEUE: "EddyQueue" })).url()).origin;
    return {
      url,
      hasCron: false,
      storeSays: "rows written",
      refuseWrites: (isOn) => deployTo(url, isOn ? "object full" : "object free"),
    };
  },
};

async function startWorkerd(
  stack: AsyncDisposableStack,
  bindings: Record<string, string>,
  objects: Record<string, string>,
) {
  const workerd = await Workerd.start({
    entry: join(await brokenShop(stack, "@sentry/cloudflare"), "worker.ts"),
    bindings,
    objects,
    hyperdrives: { HYPERDRIVE: postgres.url.replace("postgres@", "postgres:any@") },
    flags: ["nodejs_compat"],
    rules: { requests: 50, connections: 6 },
  });
  return stack.adopt(workerd, (one) => one.stop());
}

// Each host mostly waits for Prometheus.
test.concurrent.each(Object.keys(HOSTS))("a broken shop is heard: %s", async (name) => {
  await using stack = new AsyncDisposableStack();
  const stripe = stack.use(await startStripe());
  const { events, SENTRY_DSN } = localSentry(stack);
  const host = await HOSTS[name]!(stack, { ...Object(stripe.env), ...TOKENS, SENTRY_DSN });
  const scrape = {
    job_name: "eddy",
    metrics_path: "/eddy/metrics",
    authorization: { credentials: TOKENS.EDDY_HTTP_READ_TOKEN },
    static_configs: [{ targets: [new URL(host.url).host] }],
  };
  const config = {
    global: { scrape_interval: "2s", evaluation_interval: "1s" },
    rule_files: [join(ROOT, "monitoring/alerts.yml")],
    scrape_configs: [scrape],
  };
  const prometheus = stack.adopt(await PrometheusServer.start(JSON.stringify(config)), (one) => one.stop());

  const send = (path: string, init: RequestInit) => fetch(host.url + path, init);
  const post = async (path: string, body: object) =>
    (await send(`/secret-tenant${path}`, { method: "POST", body: JSON.stringify(body) })).json();
  const signUp = (inMs: number) =>
    post("/customers", { email: "ada@example.com", trialEndsAt: new Date(Date.now() + inMs) });
  const { id: customer } = await signUp(86_400_000);
  const working = (what: string, isMet: () => boolean | Promise<boolean>) =>
    until(
      what,
      async () => (await isMet()) || void (await Promise.all([host.tick?.(), Bun.sleep(300)])) || false,
    );
  const order = async (item: string) => {
    const { size } = stripe.payments;
    await post(`/customers/${customer}/orders`, { item, cents: 1 });
    return () => working("it is charged", () => stripe.payments.size > size);
  };
  const firing = async () =>
    (await prometheus.query('ALERTS{alertstate="firing"}')).map(({ metric }) => metric.alertname);
  const fires = (alert: string) => working(`${alert} fires`, async () => (await firing()).includes(alert));
  const reaches = (text: string, where: object) =>
    working(`Sentry has ${text}`, () =>
      events.some(
        ({ exception, extra }) =>
          JSON.stringify(exception.values).includes(text) && Bun.deepMatch(where, extra ?? {}),
      ),
    );
  const session = { "eddy-token": TOKENS.EDDY_HTTP_READ_TOKEN };
  const { page } = await openPage(browser, `${host.url}/eddy/`, { session });
  stack.defer(() => page.close());
  const shows = async (text: string, isCronOn = true) => {
    await until(`the first page shows ${text}`, async () => {
      // One drain on the free plan may not reach every run.
      if (isCronOn) await host.tick?.();
      await page.reload();
      await page.waitForFunction(() =>
        /^(?!Checking)./.test(document.querySelector("h1, .problem")?.textContent ?? ""),
      );
      return (await textsOf(page, "main")).join().includes(text);
    }).catch(async (error) => Promise.reject(new Error(`${error.message}: ${await textsOf(page, "main")}`)));
    expect(await page.content()).not.toContain("secret-tenant");
  };

  await (await order("piano"))();
  await until("the sleeping run was scraped three times", async () => {
    const [series] = await prometheus.query(
      'count_over_time(eddy_queue_runs{queue="orders",state="blocked"}[5m])',
    );
    return Number(series?.value[1]) >= 3;
  });
  await shows("All 3 queues are fine");
  expect([await firing(), events]).toEqual([[], []]);

  await deployTo(host.url, "refund");
  await stripe.pay(send);
  await reaches("Refunds are off", { kind: "undo", queue: "orders", step: "undo charge", attempt: 1 });
  await fires("EddyWorkNotUndone");
  await shows("1 not undoneorders › chargeIts undo has failed");
  await sees(page, "1 failedorders › undo charge<img src=x> Refunds are off");

  await (await order("tea"))();
  await deployTo(host.url, "step");
  for (let n = 0; n < 5; n++) await order("jam");
  await reaches("does not exist", { kind: "step", step: "open", attempt: 1, isFinal: false });
  await fires("EddyFailingSteps");
  await shows('5 retryingorders › openrelation "sales" does not exist');
  if (process.env.SCREENSHOTS)
    for (const [theme, width] of [
      ["light", 1280],
      ["dark", 1280],
      ["dark", 390],
    ] as const) {
      const shot = await openPage(browser, `${host.url}/eddy/`, { session, theme, width });
      await sees(shot.page, "First seen");
      await shot.page.screenshot({ path: `${process.env.SCREENSHOTS}/${theme}-${width}.png` });
      await shot.page.close();
    }
  expect(await accessibilityFaults(page)).toEqual([]);

  await deployTo(host.url, "rename");
  await stripe.pay(send);
  await reaches("does not fit the journal", { kind: "blocked", step: "charge" });
  await fires("EddyBlockedRuns");
  await shows("1 blockedorders › chargeThe code does not fit the journal");

  for (const inMs of [3_000, 20_000]) await signUp(inMs);
  await host.refuseWrites(true);
  await reaches(host.storeSays, { kind: "store" });
  await shows("The broker refuses writes", false);
  await sees(page, host.storeSays, ".cause");
  await host.refuseWrites(false);

  if (!host.hasCron) return;
  await deployTo(host.url, "no cron");
  await until("the store takes a job", () => signUp(0).then(Boolean, () => false));
  await deployTo(host.url, "later");
  await shows(host.tick ? "Start a worker, or check that the cron runs" : "No worker takes jobs", false);
});
