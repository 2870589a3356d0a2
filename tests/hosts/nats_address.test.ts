/** The parameters of a NATS address reach the adapter or the server, or are refused. */
import { afterAll, expect, test } from "bun:test";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { chooseBroker } from "../../runtimes/brokers/spec.ts";
import { bunPlatform, openBroker } from "../../runtimes/bun/mod.ts";
import { BLOCKS } from "../support/nats_rights.ts";
import { startNats } from "../support/nats_server.ts";
import { Operator } from "../support/nats_tap.ts";
import { until } from "../support/until.ts";
import { eddy } from "../surfaces/cli/process.ts";

const nats = await startNats();
afterAll(() => nats.stop());

const cancel = (id: string) => eddy(["cancel", "mails", id, "--broker", nats.url]);

test("any node's address may have it, and the server does not receive it", () => {
  expect(chooseBroker("ws://a?index=true,ws://b", {})).toMatchObject({
    urls: ["ws://a", "ws://b"],
    index: true,
  });
});

test("a command's job without an id can be cancelled with index=true, but not with index=false", async () => {
  const enqueue = async (index: boolean) =>
    (await eddy(["enqueue", "mails", "1", "--broker", `${nats.url}?index=${index}`])).out.match(
      /[\da-f-]{36}/,
    )[0];
  expect(await cancel(await enqueue(true))).toMatchObject({ code: 0 });
  expect(await cancel(await enqueue(false))).toMatchObject({
    code: 1,
    err: expect.stringContaining("index"),
  });
});

test("a job from createJobs can be cancelled", async () => {
  const jobs = createJobs({ broker: `${nats.url}?index=true` });
  const { id } = await jobs.enqueue(queue("mails"), 1).finally(() => jobs.close());
  expect(await cancel(id)).toMatchObject({ code: 0 });
});

test("apps with different prefixes do not run each other's jobs", async () => {
  const ran: string[] = [];
  const app = (prefix: string) =>
    createJobs({
      queues: [queue<string>("posts").handle((job) => void ran.push(`${prefix} ran ${job.body}`))],
      broker: `${nats.url}?prefix=${prefix}`,
    });
  const [shop, blog] = [app("shop"), app("blog")] as const;
  try {
    await shop.enqueue(queue("posts"), "the shop's job");
    await blog.drain();
    await shop.drain();
  } finally {
    await Promise.all([shop.close(), blog.close()]);
  }
  expect(ran).toEqual(["shop ran the shop's job"]);
});

test("storage holds for new streams", async () => {
  await eddy(["enqueue", "brief", "1", "--broker", `${nats.url}?storage=memory`]);
  const operator = await Operator.connect(nats.url);
  const info = await operator.api("STREAM.INFO.EDDY_JOBS_brief").finally(() => operator.close());
  expect(info).toMatchObject({ config: { storage: "memory" } });
});

test("connectTimeoutMs limits the wait for a server that says nothing", async () => {
  const silent = Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { data() {} } });
  const spec = chooseBroker(`ws://127.0.0.1:${silent.port}?connectTimeoutMs=23`, {});
  const broker = await openBroker(spec, bunPlatform());
  try {
    await until("a try has timed out", async () =>
      /within 23 ms/.test(String(await broker.queues?.(100).catch((error) => error))),
    );
  } finally {
    await broker.close();
    silent.stop(true);
  }
  expect(broker.requests).toBeGreaterThan(0);
});

test.each([
  ["ws://a?replica=3", 'unknown parameter "replica" in the URL. Did you mean "replicas"?'],
  ["ws://a?Prefix=x,ws://b", 'unknown parameter "Prefix" in the URL. Did you mean "prefix"?'],
  ["ws://a?key=hush&prefx=a", 'unknown parameter "prefx" in the URL. Did you mean "prefix"?'],
  ["nats://a?tls=true", 'unknown parameter "tls" in the URL'],
  ["nats://a,b", "malformed URL"],
  ["nats:a", "malformed URL"],
  ["tls://a/hush", "malformed URL"],
  ["nats://ada:hush@a", "the URL contains credentials. Put them into EDDY_NATS_USER and EDDY_NATS_PASSWORD"],
  ["ws://a?prefix=", "prefix=. Use 1 to 60 characters"],
  ["ws://a?prefix=a.b", "prefix=a.b. Use 1 to 60 characters"],
  ["ws://a?prefix=shop,ws://b?prefix=blog", "prefix has two values"],
  ["ws://a?storage=disk", "storage=disk. Use ?storage=file or ?storage=memory"],
  ["ws://a?keepIds=false", "keepIds=false. Ids are always kept on NATS, so remove keepIds"],
  ["nats://a?keepIds", "keepIds=. Ids are always kept on NATS, so remove keepIds"],
  ["ws://a?keepids=true", 'unknown parameter "keepids" in the URL. Did you mean "keepIds"?'],
  ["ws://a?connectTimeoutMs=5s", "connectTimeoutMs=5s. Use a number of milliseconds"],
])("%s is refused", (url, message) => {
  expect(() => chooseBroker(url, {})).toThrow(`Invalid --broker: ${message}`);
  expect(() => chooseBroker(url, {})).not.toThrow("hush");
});

test.each(
  Object.entries({
    prefix: "shop",
    replicas: 3,
    maxBytes: 4096,
    storage: "memory",
    index: true,
    connectTimeoutMs: 9,
  }),
)("NatsBroker warns of ?%s= in any URL, unless the option says the same", async (name, value) => {
  const warningsWith = async (options: object) => {
    const warnings: string[] = [];
    const url = [nats.url, `${nats.url}?${name}=${value}`];
    await new NatsBroker({ url, ...options, onWarning: (text) => warnings.push(text) }).close();
    return warnings;
  };
  expect(await warningsWith({})).toEqual([expect.stringContaining(`Pass the option ${name}`)]);
  expect(await warningsWith({ [name]: value })).toEqual([]);
});

test.each(["keep", "keyIds"])("a proxy's parameter %s is no misspelt keepIds", (name) => {
  expect(JSON.stringify(chooseBroker(`ws://a?${name}=1`, {}))).toContain(`?${name}=1`);
});

test("Redis over HTTP names a mistyped parameter in the same words", () => {
  expect(() => chooseBroker("https://up.example?prefx=shop", { EDDY_BROKER_TOKEN: "token" })).toThrow(
    'unknown parameter "prefx" in the URL. Did you mean "prefix"?',
  );
});

/** Returns an app with one queue, and notes its adapter's warnings and the addresses that it dials. */
function watchedApp(query: string, name: string, server = nats) {
  const [warnings, dialled]: [string[], string[]] = [[], []];
  const openWebSocket = (url: string) => {
    dialled.push(new URL(url).search);
    return new WebSocket(url);
  };
  const work = queue(name).handle(() => {});
  const spec = chooseBroker(server.url + query, {});
  const jobs = createJobs({
    queues: [work],
    broker: () => openBroker(spec, { ...bunPlatform(), openWebSocket }, (text) => warnings.push(text)),
  });
  return { jobs, work, warnings, dialled, [Symbol.asyncDispose]: () => jobs.close() };
}

test.each([
  ["?key=hush%20a+b~/&index=true", "?key=hush%20a+b~/", 'parameter "key" in'],
  ["?hush", "?hush", "parameter in"],
  ["?hush==", "?hush==", "parameter in"],
  ["?constructor=1", "?constructor=1", 'parameter "constructor" in'],
])("%s is passed on as %s, with a warning", async (query, passed, warning) => {
  await using app = watchedApp(query, "proxied");
  await app.jobs.enqueue(app.work, 1);
  expect(await app.jobs.drain()).toMatchObject({ acked: 1 });
  expect(new Set(app.dialled)).toEqual(new Set([passed]));
  expect(app.warnings).toEqual([expect.stringContaining(warning)]);
  expect(app.warnings.join()).not.toContain("hush");
});

test("a prefix that may hide jobs is reported once, when its queue is created", async () => {
  async function warningsOf(query: string, name: string, awaited = 0) {
    await using app = watchedApp(query, name);
    await app.jobs.enqueue(app.work, 1);
    await until("the warning has come", () => app.warnings.length >= awaited);
    return app.warnings;
  }
  expect(await warningsOf("", "old.orders")).toEqual([]);
  expect(await warningsOf("?prefix=new", "unrelated")).toEqual([]);
  expect(await warningsOf("?prefix=new", "old.orders", 1)).toEqual([
    expect.stringMatching(/queue old\.orders with the prefix new.*0\.5\.0.*remove the prefix/),
  ]);
  expect(await warningsOf("?prefix=new", "old.orders")).toEqual([]);
});

test.each(["2.10", "newest"])("on %s, a user who is limited to a prefix notices nothing", async (version) => {
  await using stack = new AsyncDisposableStack();
  const server = stack.adopt(await startNats({ version }), (one) => one.stop());
  const production = stack.use(watchedApp("", "emails", server));
  await production.jobs.enqueue(production.work, 1);
  await production.jobs.close();
  const rights = BLOCKS[0].replaceAll("EDDY_", "SHOP_").replaceAll('"eddy.', '"shop.');
  await server.reconfigure(`no_auth_user: a, authorization { users: [{ user: a, password: a, ${rights} }] }`);
  const { jobs, work, warnings, dialled } = stack.use(watchedApp("?prefix=SHOP", "emails", server));
  await jobs.enqueue(work, 1);
  expect(dialled).toHaveLength(1);
  expect(await jobs.drain()).toMatchObject({ acked: 1 });
  expect(warnings).toEqual([]);
});

test("staging is not advised to touch the queues of production", async () => {
  await using production = watchedApp("", "shared.orders");
  await using staging = watchedApp("?prefix=staging", "shared.orders");
  for (const { jobs, work } of [production, staging]) await jobs.enqueue(work, 1);
  await until("the warning has come", () => staging.warnings.length > 0);
  expect(staging.warnings).toEqual([expect.stringMatching(/second app.*means nothing/)]);
  expect(staging.warnings.join()).not.toMatch(/delete|purge|eddy move/i);
  const broker = new NatsBroker({ url: nats.url, prefix: "staging" });
  const findings = await broker.diagnostics(30_000).inspect!().finally(() => broker.close());
  expect(findings.map(({ check }) => check)).toEqual(["stream-limit", "durability", "capacity"]);
  for (const { jobs } of [staging, production]) expect(await jobs.drain()).toMatchObject({ acked: 1 });
});
