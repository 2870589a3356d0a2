// needs: redis, nats
/** The guide's samples book a payment once, repeat an import and erase a customer, on each broker. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { $ } from "bun";
import { ROOT } from "../../hosts/inside/process.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { linkPackages } from "../../support/linked_packages.ts";
import { startNats } from "../../support/nats_server.ts";
import { pageAt } from "../../support/pages.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { filesAfter } from "./files.ts";

setDefaultTimeout(600_000);

const PAGE = pageAt("docs/guide/customers.md");
const [, SET_SCHEDULE] = /`(await jobs\.schedules\.set.+?)`/.exec(PAGE.text);

const BROKERS = {
  SQLite: async () => "sqlite:jobs.sqlite",
  Redis: async (stack) =>
    stack.adopt(await startRedisOverHttp({}, { token: "dev" }), (redis) => redis.stop()).gateway.url,
  NATS: async (stack) =>
    stack.adopt(await startNats({ config: 'authorization { token: "dev" }' }), (nats) => nats.stop()).url,
};

/** Two customers use the same numbers. Each request comes twice, and then one customer leaves. */
const MAIN = `import { cron } from "eddy/app";
  import { importFile, rows } from "./imports.ts";
  import server from "./index.ts";
  import { statements } from "./statements.ts";
  import { jobs } from "./worker.ts";
  for (const _ of ["first", "repeat"]) {
    for (const [number, key] of ["north", "south"].entries()) {
      const body = JSON.stringify({ cents: number });
      await server.fetch(new Request("http://localhost/payments/" + key + "/7", { method: "POST", body }));
      await importFile(jobs, key, "upload-1", [key, "bad"]);
      const [queue, timeZone] = [statements, "Pacific/Auckland"];
      ${SET_SCHEDULE};
    }
    await jobs.drain({ budget: { maxTime: "2m" } });
  }
  while ((await jobs.erase({ key: "north" })).isIncomplete);
  const failed = (await jobs.peek(rows, { state: "failed" })).jobs.map(({ key }) => key);
  const schedules = (await jobs.schedules.list(statements)).map(({ name }) => name);
  await Bun.write("left.json", JSON.stringify({ failed, schedules }));
  await jobs.close();`;

test.each(Object.entries(BROKERS))("on %s", async (_, startBroker) => {
  await using stack = new AsyncDisposableStack();
  const files = filesAfter(pageAt("docs/guide/operate.md"));
  await using project = await scratch({
    ...files,
    "imports.ts": PAGE.blocks.find(({ body }) => body.includes("function importFile")).body,
    // A refused row fails at once, and not after an hour.
    "service.ts": `import { PermanentError } from "eddy/app";
      ${files["service.ts"].replace("new Error", "new PermanentError")}`,
    "worker.ts": `import { reports, rows } from "./imports.ts";
      ${files["worker.ts"].replace("queues: [", "$&rows, reports, ")}`,
    "main.ts": MAIN,
  });
  linkPackages(project.path);
  symlinkSync(ROOT, project.file("node_modules/eddy"));
  const calls = [];
  await using service = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const body = await request.json();
      calls.push({ path: new URL(request.url).pathname, body });
      return Response.json("ok", { status: body === "bad" ? 400 : 200 });
    },
  });
  const env = { EDDY_BROKER: await startBroker(stack), SERVICE_URL: service.url.origin };
  await $`${process.execPath} main.ts`.cwd(project.path).env(env).quiet();

  const sentTo = (path) => calls.filter((call) => call.path === path).map(({ body }) => body);
  expect(
    sentTo("/book")
      .map(({ cents }) => cents)
      .sort(),
  ).toEqual([0, 1]);
  expect(sentTo("/product").sort()).toEqual(["bad", "bad", "north", "south"]);
  expect(sentTo("/report")).toEqual(Array(2).fill({ upload: "upload-1", done: 1, failed: 1 }));
  expect(
    sentTo("/pager")
      .map(({ customer }) => customer)
      .sort(),
  ).toEqual(["north", "south"]);
  expect(await Bun.file(project.file("left.json")).json()).toEqual({
    failed: ["south"],
    schedules: ["south"],
  });
});
