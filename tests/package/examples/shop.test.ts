// needs: postgres, redis
/** Runs examples/shop on each runtime, and its own tests. */
import { afterAll, expect, test } from "bun:test";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type LocalStripe, startStripe } from "../../../examples/shop/local/stripe.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

const ROOT = join(import.meta.dir, "../../..");
const SHOP = join(ROOT, "examples/shop");
const bin = (name: string) => join(ROOT, "node_modules/.bin", name);
type Send = (path: string, init?: RequestInit) => Promise<Response>;

const servers = new AsyncDisposableStack();
afterAll(() => servers.disposeAsync());
const postgres = servers.adopt(await startPostgres(), (one) => one.stop());
await servers.adopt(postgres.client(1), (sql) => sql.end()).file(join(SHOP, "schema.sql"));

async function started(command: string[], env: object, signal: NodeJS.Signals) {
  const cwd = servers.adopt(await mkdtemp(join(tmpdir(), "eddy-")), (path) => rm(path, { recursive: true }));
  const child = Bun.spawn(command, { cwd, env: { ...process.env, PORT: "0", ...env } });
  let out = "";
  void child.stdout.pipeThrough(new TextDecoderStream()).pipeTo(
    new WritableStream({
      write(text) {
        out += text;
      },
    }),
  );
  await until("the shop listens", () => /at http.*\n/.test(out) || child.exitCode !== null);
  const send: Send = (path, init) => fetch(/at (http.*)/.exec(out)![1] + path, init);
  const stop = async () => {
    child.kill(signal);
    expect(await child.exited).toBe(0);
  };
  return { send, [Symbol.asyncDispose]: stop };
}

/** Each tenant has one customer with one order. Without `stripe`, the shop has its own. */
async function shopAt(send: Send, stripe?: LocalStripe, tick?: () => Promise<unknown>) {
  const post = async (path: string, body: object) =>
    (await send(path, { method: "POST", body: JSON.stringify(body) })).json();
  const order = async (item: string, cents: number, trialEndsAt = "2100-01-01") => {
    const tenant = `/${crypto.randomUUID()}`;
    const { id } = await post(`${tenant}/customers`, { email: "ada@example.com", trialEndsAt });
    await post(`${tenant}/customers/${id}/orders`, { item, cents });
    const shows = (orders: string[], mails: string[]) =>
      until(`the ${item} is ${orders}`, async () => {
        await (tick?.() ?? Bun.sleep(100));
        const shown = await (await send(`${tenant}/overview`)).json();
        // The test may run on a Monday at nine.
        shown.mails = shown.mails.filter((subject: string) => subject !== "Your week");
        return Bun.deepEquals(shown, { orders, mails });
      });
    return {
      shows,
      leave: async () => (await send(`${tenant}/customers/${id}`, { method: "DELETE" })).json(),
    };
  };
  const [tea, piano, jam] = await Promise.all([
    order("tea", 1, new Date(Date.now() + 500).toISOString()),
    order("piano", 2),
    order("jam", 3),
  ]);
  if (stripe) {
    await until("all are charged", async () => {
      await tick?.();
      return stripe.payments.size === 3;
    });
    expect(await jam.leave()).toEqual({ cancelled: 2 });
    await jam.shows(["cancelled"], ["Order cancelled"]);
    await stripe.pay(send);
  }
  await tea.shows(["shipped"], ["Your tea is on its way", "Your trial has ended"]);
  await piano.shows(["cancelled"], ["Order failed"]);
  if (stripe) expect([...stripe.refunds.values()]).toEqual([2]);
  expect((await send("/any/webhook", { method: "POST", body: "{}" })).status).toBe(400);
}

const PROCESSES: [string, string[], object][] = [
  ["Bun with SQLite", [bin("bun")], {}],
  ["Deno with SQLite", [bin("deno"), "run", "-A", `--config=${ROOT}/deno.json`], {}],
  ["Node with Postgres", [bin("node")], { EDDY_BROKER: postgres.url }],
];

// The shop with embedded stores runs on Bun too.
test.each(sized(PROCESSES.slice(1), PROCESSES))("the shop on %s", async (_, runtime, env) => {
  using stripe = await startStripe();
  const variables = { ...stripe.env, DATABASE_URL: postgres.url, ...env };
  await using shop = await started([...runtime, join(SHOP, "server.ts")], variables, "SIGINT");
  await shopAt(shop.send, stripe);
});

test.each(["Durable Objects", "Redis and a cron"])(
  "the shop on Workers' free plan, with %s",
  async (store) => {
    await using stack = new AsyncDisposableStack();
    const stripe = stack.use(await startStripe());
    const redis =
      store === "Durable Objects" ? undefined : stack.adopt(await startRedisOverHttp(), (one) => one.stop());
    const gateway = redis?.gateway;
    const workerd = await Workerd.start({
      entry: join(SHOP, "worker.ts"),
      bindings: {
        ...Object(stripe.env),
        ...(gateway && { UPSTASH_REDIS_REST_URL: gateway.url, UPSTASH_REDIS_REST_TOKEN: gateway.token }),
      },
      hyperdrives: { HYPERDRIVE: postgres.url.replace("postgres@", "postgres:any@") },
      objects: gateway ? {} : { EDDY_QUEUE: "EddyQueue" },
      flags: ["nodejs_compat"],
      rules: { requests: 50, connections: 6, frozenClock: true },
    });
    stack.defer(() => workerd.stop());
    await shopAt((path, init) => workerd.fetch(path, init), stripe, gateway && (() => workerd.scheduled()));
  },
);

test("one command starts the shop with embedded stores", async () => {
  await using shop = await started([bin("bun"), join(SHOP, "local/main.ts")], {}, "SIGTERM");
  await shopAt(shop.send);
});

test.each([
  ["its tests pass", [bin("bun"), "test", "--timeout=90000", "./examples/shop"], " 2 pass"],
  ["it type-checks against the built package", [bin("tsc"), "-p", SHOP], ""],
])("the shop: %s", (_, command, shown) => {
  const { exitCode, stdout, stderr } = Bun.spawnSync(command, { cwd: ROOT });
  expect(exitCode, `${stdout}${stderr}`).toBe(0);
  expect(String(stderr)).toContain(shown);
});
