// needs: redis, nats, postgres
/** `bodyStart=true` on each broker: what it shows, to whom, and at what cost. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { BROKERS } from "../../hosts/workers/drains_app.ts";

process.env.EDDY_HTTP_READ_TOKEN = "read";

const utf8 = (text) => new TextEncoder().encode(text);
/** A body and its start, by the job's id. */
const CASES = {
  empty: [utf8(""), ""],
  html: [utf8("<b>שלום</b>\n\0"), "<b>שלום</b>\n\0"],
  fits: [utf8("x".repeat(160)), "x".repeat(160)],
  longer: [utf8("x".repeat(161)), `${"x".repeat(160)}…`],
  huge: [utf8(`x${"😀".repeat(100_000)}`), `x${"😀".repeat(39)}…`],
  binary: [Uint8Array.of(0x61, 0xc3), "binary: 61 c3"],
  picture: [new Uint8Array(100_000).fill(255), `binary:${" ff".repeat(32)}…`],
};
const STARTS = Object.fromEntries(Object.entries(CASES).map(([id, [, start]]) => [id, start]));
const SERVERS = { ...BROKERS, SQLite: sqlite };

function sqlite() {
  const folder = mkdtempSync(join(tmpdir(), "eddy-"));
  return {
    broker: `sqlite:${folder}/jobs.sqlite`,
    [Symbol.dispose]: () => rmSync(folder, { recursive: true }),
  };
}

function appOn({ broker }, options = {}) {
  const handle = (job) => (options.keepDone ? undefined : job.deadLetter("refused"));
  const files = queue("files", { codec: "bytes" }).handle(handle, options);
  const jobs = createJobs({ queues: [files], broker, log() {} });
  const route = jobs.dashboard({ token: "full" });
  const get = (path, token = "full") =>
    route(
      new Request(`http://127.0.0.1/v1/queues/files/${path}`, {
        headers: { authorization: `Bearer ${token}` },
      }),
    );
  return {
    jobs,
    files,
    get,
    fill: () =>
      jobs.enqueueMany(
        files,
        Object.entries(CASES).map(([id, [body]]) => ({ id, body })),
      ),
    starts: async (path) =>
      Object.fromEntries((await (await get(path)).json()).jobs.map(({ id, bodyStart }) => [id, bodyStart])),
    [Symbol.asyncDispose]: () => jobs.close(),
  };
}

test.each(Object.keys(SERVERS))(
  "%s shows the start of each body, but not to the read token",
  async (name) => {
    await using server = await SERVERS[name]();
    await using app = appOn(server);
    expect(await app.starts("ready?bodyStart=true")).toEqual({});
    await app.fill();
    expect(await app.starts("ready?bodyStart=true")).toEqual(STARTS);
    expect(await app.starts("ready?bodyStart=true&cursor=")).toEqual(STARTS);
    expect(await app.starts("ready?bodyStart=true&search=huge")).toEqual({ huge: STARTS.huge });
    expect((await (await app.get("ready?bodyStart=true")).text()).length).toBeLessThan(3_000);
    for (const path of ["ready?bodyStart=true", "ready?bodyStart=true&cursor=", "jobs/html?bodyStart=true"])
      expect((await app.get(path, "read")).status).toBe(403);
    for (const token of ["full", "read"])
      expect(await (await app.get("ready", token)).text()).not.toContain("body");
    await app.jobs.drain();
    expect(await app.starts("failed?bodyStart=true")).toEqual(STARTS);
  },
);

test("done jobs and single jobs have a start too", async () => {
  using file = sqlite();
  await using app = appOn(file, { keepDone: { for: "1h" } });
  await app.fill();
  await app.jobs.drain();
  expect(await app.starts("done?bodyStart=true")).toEqual(STARTS);
  expect((await (await app.get("jobs/huge?bodyStart=true")).json()).bodyStart).toBe(STARTS.huge);
  expect(await (await app.get("jobs/huge?bodyStart=true&bodies=true")).json()).toHaveProperty("body");
});

test("the starts take no more Redis commands, and large bodies stay in Redis", async () => {
  await using redis = await SERVERS.Redis();
  await using app = appOn(redis);
  await app.jobs.enqueueMany(app.files, Array(50).fill({ body: utf8("x".repeat(100_000)) }));
  const costOf = async (bodyStart) => {
    await redis.server.command("CONFIG", "RESETSTAT");
    expect(Object.keys(await app.starts(`ready?limit=50&bodyStart=${bodyStart}`))).toHaveLength(50);
    const stats = String(await redis.server.command("INFO", "stats"));
    return [/total_commands_processed:(\d+)/, /total_net_output_bytes:(\d+)/].map((one) =>
      Number(one.exec(stats)[1]),
    );
  };
  // Loads the script.
  await costOf("false");
  const [[without], [commands, bytes]] = [await costOf("false"), await costOf("true")];
  expect(commands).toBe(without);
  expect(bytes).toBeLessThan(50_000);
});
