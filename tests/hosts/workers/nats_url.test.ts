/** `eddy/workers/nats` on the free plan, with default options. The server counts the connections. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { connect, nkeys } from "nats.ws";
import { problems, runDoctor } from "../../core/producer/doctor/examine.ts";
import { freePort } from "../../support/kept_server.ts";
import { startNats } from "../../support/nats_server.ts";
import { until } from "../../support/until.ts";
import { Workerd, type WorkerdOptions } from "../../support/workerd.ts";

setDefaultTimeout(120_000);

const user = nkeys.createUser();
const SEED = new TextDecoder().decode(user.getSeed());
/** The server checks the seed's signature. Without an operator it does not check the JWT. */
const CREDENTIALS = `-----BEGIN NATS USER JWT-----\neyJ0eXAiOiJKV1QifQ.e30.c2ln\n------END NATS USER JWT------\n\n-----BEGIN USER NKEY SEED-----\n${SEED}\n------END USER NKEY SEED------`;
const LOGIN = { EDDY_NATS_USER: "ada", EDDY_NATS_PASSWORD: "nats-password" };

const monitor = `127.0.0.1:${await freePort()}`;
const nats = await startNats({
  config: `http: "${monitor}"
    authorization { users: [ { user: "ada", password: "nats-password" }, { nkey: "${user.getPublicKey()}" } ] }`,
});
afterAll(() => nats.stop());

async function connections(): Promise<{ connections: number; total_connections: number }> {
  return await (await fetch(`http://${monitor}/varz`)).json();
}

const allClosed = () => until("all connections are closed", async () => !(await connections()).connections);

/** Returns how many connections `work` opens, once they are closed. */
async function opened(work: () => Promise<unknown>): Promise<number> {
  await allClosed();
  const before = await connections();
  await work();
  await allClosed();
  return (await connections()).total_connections - before.total_connections;
}

function start(bindings: Record<string, string>, options: Partial<WorkerdOptions> = {}): Promise<Workerd> {
  return Workerd.start({
    entry: join(import.meta.dir, "nats_url_worker.ts"),
    bindings,
    flags: ["nodejs_compat"],
    rules: { requests: 50, connections: 6, frozenClock: true },
    ...options,
  });
}

/** Returns what the handlers record for the three orders of each name. */
function doneFor(...names: string[]): string[] {
  const ids = names.flatMap((name) => [1, 2, 3].map((n) => name + n));
  return ["order", "receipt"].flatMap((kind) => ids.map((id) => `${kind} ${id}`));
}

describe("with EDDY_BROKER", () => {
  let workerd: Workerd;
  const gate = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    fetch: () => allClosed().then(() => new Response()),
  });
  beforeAll(async () => {
    workerd = await start({ EDDY_BROKER: nats.url, GATE: gate.url.href, ...LOGIN });
  });
  afterAll(async () => {
    await workerd?.stop();
    await gate.stop();
  });

  async function drained(): Promise<string[]> {
    expect(await workerd.scheduled()).toBe("ok");
    return await workerd.json("/done");
  }

  test("calls in turn share a connection, also in an isolate's first invocation", async () => {
    expect(await opened(() => workerd.json("/in-turn/a"))).toBe(1);
  });

  test("a cron's drain shares its connection with the enqueues of its handlers", async () => {
    expect(await opened(async () => expect(await drained()).toEqual(doneFor("a")))).toBe(1);
  });

  test("a drain in the background shares the connection of its request", async () => {
    expect(await opened(() => workerd.json("/background/b"))).toBe(1);
    expect(await workerd.json<string[]>("/done")).toEqual(doneFor("b"));
  });

  test("concurrent invocations each have their own connection", async () => {
    const names = ["c", "d", "e", "f", "g"];
    expect(await opened(() => Promise.all(names.map((name) => workerd.json(`/together/${name}`))))).toBe(5);
    expect(await drained()).toHaveLength(10);
  });

  test("an invocation does not take over the idle connection of the one before", async () => {
    expect(await opened(() => workerd.json("/in-turn/h").then(() => workerd.json("/in-turn/i")))).toBe(2);
    expect(await drained()).toEqual(doneFor("h", "i"));
  });

  test("an idle connection closes during its invocation, and a later call opens another", async () => {
    expect(await opened(() => workerd.json("/pause/j"))).toBe(2);
    expect(await drained()).toEqual(["order j1", "order j2", "receipt j1", "receipt j2"]);
  });

  test("pauses between calls cost one more connection, however many they are", async () => {
    expect(await opened(() => workerd.json("/slowly/p"))).toBe(2);
    expect(await drained()).toHaveLength(4);
  });

  test("a drain keeps its connection while a handler is slow", async () => {
    await workerd.json("/in-turn/slow");
    expect(await opened(async () => expect(await drained()).toEqual(doneFor("slow")))).toBe(1);
  });

  test("the dashboard shows the queues and the schedule", async () => {
    const headers = { authorization: "Bearer secret" };
    const read = async () =>
      expect(await workerd.json<object>("/v1/queues", { headers })).toMatchObject({
        queues: [{ queue: "orders", sizes: { ready: 0 } }, { queue: "receipts" }],
      });
    expect(await opened(read)).toBe(1);
    const schedules = await workerd.fetch("/v1/queues/receipts/schedules", { headers });
    expect(await schedules.text()).toContain('"report"');
    expect(await (await workerd.fetch("/")).text()).toContain("dashboard/main.js");
  });

  test("the doctor examines the broker through --url", async () => {
    const { code, findings } = await runDoctor(["--url", (await workerd.url()).origin], {
      EDDY_TOKEN: "secret",
    });
    expect(problems(findings.filter(({ status }) => status === "failed"))).toEqual([]);
    expect([code, findings.length > 5]).toEqual([0, true]);
  });
});

async function withWorker(workerd: Workerd, use: (workerd: Workerd) => Promise<void>): Promise<void> {
  await use(workerd).finally(() => workerd.stop());
}

test("each partition has its own connection and login", async () => {
  const partitions = { A: `${nats.url}?prefix=A`, B: `${nats.url}?prefix=B` };
  await withWorker(
    await start({ ...partitions, ...LOGIN, EDDY_NATS_CREDS_B: CREDENTIALS }),
    async (workerd) => {
      await workerd.json("/in-turn/k");
      expect(await workerd.scheduled()).toBe("ok");
      expect(await workerd.json<string[]>("/done")).toEqual(doneFor("k"));
      await allClosed();
    },
  );
  const closed = await (await fetch(`http://${monitor}/connz?state=closed&auth=true`)).text();
  expect(closed).toContain(user.getPublicKey());
});

test("40 enqueues in turn fit an account with ten connections, and a full account is named", async () => {
  await using stack = new AsyncDisposableStack();
  const http = `127.0.0.1:${await freePort()}`;
  const config = `http: "${http}"
    accounts { A { jetstream: enabled, limits { max_connections: 10 }, users: [{ user: ada, password: nats-password }] } }`;
  const small = stack.adopt(await startNats({ config }), (one) => one.stop());
  const workerd = stack.adopt(await start({ EDDY_BROKER: small.url, ...LOGIN }), (one) => one.stop());
  const varz = async () => await (await fetch(`http://${http}/varz`)).json();
  // The pause keeps a fast machine below 100 requests a second.
  for (let n = 0; n < 40; n += 1) await workerd.json(`/one/${n}`).then(() => Bun.sleep(10));
  expect((await varz()).total_connections).toBe(40);

  await until("all connections are closed", async () => !(await varz()).connections);
  await small.reconfigure(config.replace("max_connections: 10", "max_connections: 1"));
  stack.adopt(await connect({ servers: small.url, user: "ada", pass: "nats-password" }), (one) =>
    one.close(),
  );
  const refusal = await (await workerd.fetch("/one/more")).text();
  expect(refusal).toContain("the limit of connections is reached for the account");
});

test("a Worker refuses nats://, and names wss://", async () => {
  await withWorker(await start({ EDDY_BROKER: nats.tcpUrl, ...LOGIN }), async (workerd) => {
    expect(await (await workerd.fetch("/one/q")).text()).toContain("expected the wss:// address");
  });
});

const bindings = { EDDY_BROKER: `${nats.url}?prefix=ALONE`, ...LOGIN };

test("without the runtime's files, each call has its own connection", async () => {
  const flags = ["nodejs_compat", "disable_nodejs_fs_module"];
  await withWorker(await start(bindings, { flags }), async (workerd) => {
    expect(await opened(() => workerd.json("/in-turn/l"))).toBeGreaterThanOrEqual(3);
  });
});

test("if invocations shared their files, each call would have its own connection", async () => {
  const entry = join(import.meta.dir, "nats_shared_files_worker.ts");
  await withWorker(await start(bindings, { entry }), async (workerd) => {
    expect(await opened(() => workerd.json("/in-turn/m"))).toBeGreaterThanOrEqual(3);
    expect(await workerd.json<string[]>("/files")).toEqual(["/tmp/eddy-invocation"]);
  });
});

test.each([
  ["user.creds", "a Worker cannot read your files. Set it to the text"],
  [CREDENTIALS.replace("SEED-----\nSU", "SEED-----\nXU"), "the text has no JWT and intact seed"],
])("unusable credentials are refused by the variable's name (%#)", async (EDDY_NATS_CREDS, fault) => {
  await withWorker(await start({ EDDY_BROKER: nats.url, EDDY_NATS_CREDS }), async (workerd) => {
    const text = await (await workerd.fetch("/in-turn/n")).text();
    expect(text).toContain(`Invalid EDDY_NATS_CREDS: ${fault}`);
    expect(text).not.toContain(SEED.slice(2));
  });
});

test("without the alias, a NATS URL gets the line to add", async () => {
  const entry = join(import.meta.dir, "../../core/partitions/edge_worker.ts");
  await withWorker(
    await start({ A: nats.url, B: nats.url, C: nats.url, D: nats.url }, { entry }),
    async (workerd) => {
      expect(await (await workerd.fetch("/order/ada")).text()).toContain(
        'alias = { "eddy/app" = "eddy/workers/nats" }',
      );
    },
  );
});
