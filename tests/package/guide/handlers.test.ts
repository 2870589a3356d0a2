// needs: redis
/** The guide's advice on signals from handlers, on reminders and on reloads holds in the shop. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { readFileSync, symlinkSync } from "node:fs";
import { $ } from "bun";
import { agentsFile } from "../../../runtimes/cli/init/agents_file.ts";
import { ROOT } from "../../hosts/inside/process.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { linkPackages } from "../../support/linked_packages.ts";
import { pageAt } from "../../support/pages.ts";
import { until } from "../../support/until.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { commandWith, filesAfter } from "./files.ts";
import { HOSTS, startShop } from "./shop.ts";

setDefaultTimeout(600_000);

const PAGE = pageAt("docs/guide/workflows.md");
const [, CONTEXT] = /also pass `(context: .+?)`/.exec(PAGE.text);
const FIRST_FILES = ["parcels.ts", "worker.ts"];

/** Adds the page's queue as the page says, and a route that enqueues to it. */
function addParcels(files, first) {
  files["parcels.ts"] = PAGE.blocks.find(({ body }) => body.includes("const parcels")).body;
  const listed = files["worker.ts"].replace("queues: [", `${CONTEXT}, $&parcels, `);
  files["worker.ts"] = `import { parcels } from "./parcels.ts";\n${listed}`;
  files["index.ts"] = `import "./${first}";
    ${files["index.ts"]}
    import { parcels } from "./parcels.ts";
    app.post("/parcels", async (c) => c.json(await jobs.enqueue(parcels, { order: "1001", signedBy: "Ada" })));`;
  return files;
}

async function projectOf(files) {
  const project = await scratch({ ...files, "package.json": '{ "type": "module" }' });
  linkPackages(project.path);
  symlinkSync(ROOT, project.file("node_modules/eddy"));
  return project;
}

/** Runs the code in a test of the shop, and returns what it prints. `called` has the services' requests. */
async function inTest(files, code) {
  await using project = await projectOf({
    ...files,
    "main.ts": `import server from "./index.ts";
      import { jobs } from "./worker.ts";
      import { testJobs } from "eddy/testing";
      const called = [];
      globalThis.fetch = async (_, { headers }) => Response.json(called.push(headers["idempotency-key"]));
      const send = (method, path, body = {}) =>
        server.fetch(new Request("http://localhost" + path, { method, body: JSON.stringify(body) }));
      await using app = testJobs(jobs, { now: new Date("2030-01-10") });
      ${code}`,
  });
  return JSON.parse(await $`${process.execPath} main.ts`.cwd(project.path).text());
}

describe.each(FIRST_FILES)("if %s is imported first, a handler signals a run", (first) => {
  test.each(HOSTS)("on %s", async (host) => {
    await using stack = new AsyncDisposableStack();
    const { gateway } = stack.adopt(await startRedisOverHttp({}, { token: "dev" }), (one) => one.stop());
    const edit = (files) => addParcels(files, first);
    await using shop = await startShop(host, gateway.url, async () => {}, edit);
    await shop.run(commandWith("/orders/1001 -d"));
    await shop.run("curl -X POST localhost:8787/parcels");
    const status = async () => JSON.parse(await shop.run("curl localhost:8787/orders/1001")).status;
    await until("the order is delivered", async () => (await status()) === "sleeping");
    expect(shop.calls("/ship")).toHaveLength(1);
  });

  test("under testJobs", async () => {
    const ended = await inTest(
      addParcels(filesAfter(PAGE), first),
      `await send("POST", "/orders/1001", { item: "tea", email: "ada@example.com" });
      await app.pass("1 day");
      await send("POST", "/parcels");
      console.log(JSON.stringify(await app.pass("4 days")));`,
    );
    expect(ended).toContainEqual(expect.objectContaining({ id: "1001", state: "done", result: "Ada" }));
  });
});

test("that app compiles with the template's settings, and its context has types", async () => {
  const files = addParcels(filesAfter(PAGE), "parcels.ts");
  await using project = await projectOf({
    ...files,
    "misspelt.ts": files["parcels.ts"]
      .replace(/declare module.+?^}/ms, "")
      .replace("{ signedBy: body.signedBy }", "{ signed: body.signedBy }"),
    "tsconfig.json": readFileSync(`${ROOT}/templates/bun/tsconfig.json`),
  });
  const errors = await $`${ROOT}/node_modules/.bin/tsc`.cwd(project.path).nothrow().text();
  expect(errors.match(/^\S.*/gm)).toEqual([expect.stringMatching(/^misspelt\.ts.+'signed'/)]);
});

test("AGENTS.md has the rule", () => {
  expect(agentsFile(`${ROOT}/docs`)).toContain(`\`${CONTEXT}\``);
});

test.each([
  ["before", "2030-01-11T23:59Z", 1],
  ["just after", "2030-01-12T00:01Z", 2],
])("a trial that is extended %s its mail gets a mail on the new date", async (_, at, mails) => {
  const keys = await inTest(
    filesAfter(pageAt("docs/guide/jobs.md")),
    `await send("POST", "/trials/ada@example.com/2030-01-12");
    await app.pass(Math.round(Date.parse("${at}") - app.now()));
    await send("POST", "/trials/ada@example.com/2030-01-20");
    await app.pass("7 days");
    const early = [...called];
    await app.pass("2 days");
    console.log(JSON.stringify([early, called]));`,
  );
  // A service would drop a mail whose idempotency key it has seen.
  expect(keys.map((list) => new Set(list).size)).toEqual([mails - 1, mails]);
});

test("a trial that is set again with the same date gets one mail", async () => {
  const keys = await inTest(
    filesAfter(pageAt("docs/guide/jobs.md")),
    `for (const _ of [1, 2]) await send("POST", "/trials/ada@example.com/2030-01-12");
    await app.pass("7 days");
    console.log(JSON.stringify(called));`,
  );
  expect(keys).toHaveLength(1);
});

test("the scripts for an existing project are those of the templates", () => {
  const { text, blocks } = pageAt("docs/guide/start.md");
  const { body } = blocks.find(({ language }) => language === "json");
  const [, onNode, onBun] = /On Node, write `(.+?)` in place of `(.+?)`/.exec(text);
  const template = (name) => JSON.parse(readFileSync(`${ROOT}/templates/${name}/package.json`, "utf8"));
  expect(template("bun")).toMatchObject(JSON.parse(body));
  expect(template("node")).toMatchObject(JSON.parse(body.replaceAll(onBun, onNode)));
});

test("under wrangler, the cron continues a job that a reload has interrupted", async () => {
  await using stack = new AsyncDisposableStack();
  const { gateway } = stack.adopt(await startRedisOverHttp({}, { token: "dev" }), (one) => one.stop());
  let attempts = 0;
  const hangOnce = async () => (++attempts === 1 ? new Promise(() => {}) : undefined);
  await using shop = await startShop("workerd", gateway.url, hangOnce, (files) => {
    files["mails.ts"] = files["mails.ts"].replace("concurrency", 'lease: "5s", $&');
    // The advice is on the first page. With all the shop's queues, the job goes on even without the cron.
    files["worker.ts"] = filesAfter(pageAt("docs/guide/start.md"))["worker.ts"];
    files["index.ts"] += 'app.get("/version", (c) => c.text("before"));';
  });
  await shop.run(commandWith("8787/mails"));
  await until("the job runs", () => attempts === 1);
  await shop.run("sed -i s/before/after/ index.ts");
  const version = () => shop.run("curl localhost:8787/version").catch(String);
  await until("wrangler has reloaded", async () => (await version()) === "after");
  await shop.cron();
  await until("the mail is sent", () => shop.calls("/mail").length > 0);
  expect(attempts).toBeGreaterThan(1);
});
