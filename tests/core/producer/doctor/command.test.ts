import { Database } from "bun:sqlite";
import { expect, test } from "bun:test";
import { MemoryBroker } from "../../../../adapters/memory.ts";
import { openBroker } from "../../../../runtimes/bun/mod.ts";
import { createApp } from "../../../../src/http/mod.ts";
import { eventually } from "../../../support/eventually.ts";
import { eddy, START, scratch, startEddy, startOnTerminal } from "../../../surfaces/cli/process.ts";
import {
  ALL_CHECKS,
  checksWith,
  expectNoTraces,
  expectProblems,
  leaveScratchBehind,
  platform,
  queueWithJobs,
  runDoctor,
} from "./examine.ts";

test("leaves a SQLite file's rows as they were, and fails on a warning only with --strict", async () => {
  await using folder = await scratch();
  const file = folder.file("jobs.sqlite");
  const broker = await openBroker({ kind: "sqlite", file }, platform);
  await queueWithJobs(broker, "emails");
  using database = new Database(file);
  database.run("UPDATE eddy_jobs SET enqueued_at = enqueued_at - 3600000");
  const tables = database.query("SELECT name FROM sqlite_schema WHERE type = 'table'").values();
  const rows = () => tables.map(([name]) => database.query(`SELECT * FROM ${name}`).all());
  const before = rows();
  await expectNoTraces(broker, rows);
  await leaveScratchBehind(broker);
  await broker.close();

  const { code, out } = await eddy(["doctor", "--broker", `sqlite:${file}`]);
  expect(out).toMatch(/^warning +backlog +Queue emails.*\n +Fix: Start a worker/m);
  expect(out).toEndWith("ok: 15, warning: 1, failed: 0, skipped: 0\n");
  expect(code).toBe(0);
  expect(rows()).toEqual(before);
  expect((await runDoctor(["--strict", "--broker", `sqlite:${file}`])).code).toBe(1);
});

test("--url needs the token for full access, follows no redirect, and shows no secret", async () => {
  const broker = new MemoryBroker({ now: Date.now });
  const app = createApp({ broker, platform, requireToken: true, token: "secret", readToken: "read-secret" });
  app.post("/moved/*", (c) => c.redirect("/v1/doctor", 307));
  app.post("/echo/*", (c) => c.json(c.req.header()));
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: app.fetch });
  const cases: [string, string, ...RegExp[]][] = [
    ["", "secret"],
    ["", "read-secret", /403.*Set EDDY_HTTP_TOKEN/],
    ["", "", /401.*Set EDDY_HTTP_TOKEN/],
    ["moved", "secret", /307.*redirects/],
    ["echo", "secret", /200 and no report/],
  ];
  for (const [path, EDDY_HTTP_TOKEN, ...wanted] of cases) {
    const { code, out, findings } = await runDoctor(["--url", server.url + path], { EDDY_HTTP_TOKEN });
    expectProblems(findings, ...wanted);
    expect([code, out.includes("secret")]).toEqual([wanted.length, false]);
  }
});

test("shows its progress on a terminal, and not in its JSON", async () => {
  await using folder = await scratch();
  const app = createApp({ broker: new MemoryBroker({ now: Date.now }), platform, requireToken: false });
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: app.fetch });
  const runs = ["--broker memory:", `--url ${server.url}`].map(async (flags, n) => {
    const line = `${START.bun.join(" ")} doctor --json ${flags} > ${n}.json`;
    await using command = startOnTerminal(line, { cwd: folder.path });
    const { out } = await command.ended();
    expect(out).toMatch(/round-trip \(1 of 13\).*keys \(8 of 13\).*burst \(13 of 13\)/s);
    expect(checksWith("ok", (await Bun.file(folder.file(`${n}.json`)).json()).findings)).toEqual(ALL_CHECKS);
  });
  await Promise.all(runs);
});

test("after Ctrl-C with --url, the app deletes its scratch queue", async () => {
  const broker = new MemoryBroker({ now: Date.now });
  const sound = broker.queue.bind(broker);
  const [began, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  broker.queue = (name, settings) => {
    const queue = sound(name, settings);
    const renew: typeof queue.renew = (ids) => {
      began.resolve();
      return ended.promise.then(() => queue.renew(ids));
    };
    return { ...queue, renew };
  };
  const app = createApp({ broker, platform, requireToken: false });
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: app.fetch });
  await using command = startEddy(["doctor", "--url", server.url.href]);
  await began.promise;
  command.signal("SIGINT");
  expect([(await command.ended()).code, (await broker.queues()).length]).toEqual([130, 1]);
  ended.resolve();
  await eventually(
    () => broker.queues(),
    (names) => names.length === 0,
  );
});

test("a caller that asks for no progress gets all checks in one response", async () => {
  const app = createApp({ broker: new MemoryBroker({ now: Date.now }), platform, requireToken: false });
  const { findings, cursor } = await (await app.request("/v1/doctor", { method: "POST" })).json();
  expect([checksWith("ok", findings), cursor]).toEqual([ALL_CHECKS, undefined]);
});

test.each([
  [["--url", "secret"], "expected the address"],
  [["--url", "secret", "--broker", "memory:"], "without --broker"],
  [["--broker", "sqlite:missing.sqlite"], "does not exist"],
  [["--broker", "sqlite:missing.sqlite"], "with --url"],
])("refuses %p", async (args, message) => {
  const { code, err } = await eddy(["doctor", ...args]);
  expect([code, err.includes("secret"), err]).toEqual([2, false, expect.stringContaining(message)]);
});

test("says that a server is no Redis", async () => {
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => Response.json({ id: "x" }) });
  const { findings } = await runDoctor(["--broker", server.url.origin], { EDDY_BROKER_TOKEN: "test" });
  expectProblems(findings, /^failed connection: .*does not answer like Redis/);
});
