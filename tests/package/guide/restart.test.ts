// needs: redis, nats
/** The guide's samples give the same results on Redis, and on NATS with a restart after each act. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { $ } from "bun";
import { ROOT } from "../../hosts/inside/process.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { linkPackages } from "../../support/linked_packages.ts";
import { startNats } from "../../support/nats_server.ts";
import { sized } from "../../support/sized.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { commandWith, filesAfter, GUIDE } from "./files.ts";
import { startProvider } from "./provider.ts";

setDefaultTimeout(600_000);

const sampleWith = (words) =>
  GUIDE.flatMap(({ blocks }) => blocks).find(({ body }) => body.includes(words)).body;

/** Returns all files of the guide, with the samples that name no file added as their pages say. */
function allFiles() {
  const files = filesAfter(GUIDE.at(-1));
  const [parcels, scans] = ["parcels", "scans"].map((name) => sampleWith(`export const ${name} =`));
  return {
    ...files,
    "package.json": '{ "type": "module" }',
    "parcels.ts": parcels,
    "scans.ts": scans,
    "fraud.ts": sampleWith("function checkForFraud"),
    "worker.ts": `import { parcels } from "./parcels.ts";
      import { scans } from "./scans.ts";
      ${files["worker.ts"].replace("queues: [", "context: () => ({ jobs }), $&parcels, scans, ")}`,
  };
}

/** `see` notes a value. `curl` sends a command of the guide to the shop's routes, and notes the reply. */
const SHOP = `import server from "./index.ts";
  import { jobs } from "./worker.ts";
  ${["mails", "orders", "parcels", "scans"].map((name) => `import { ${name} } from "./${name}.ts";`).join("")}
  async function curl(line) {
    const [, verb, url, body] = /curl (?:-X (\\w+) )?(\\S+)(?: -d '(.+)')?/.exec(line);
    const reply = await server.fetch(new Request("http://" + url, { method: verb ?? (body ? "POST" : "GET"), body }));
    return see(reply.ok ? await reply.json() : reply.status);
  }`;
const curl = (words, from = "", to = "") =>
  `await curl(${JSON.stringify(commandWith(words).replace(from, to))});`;
const DRAIN = `await jobs.drain({ budget: { maxTime: "2m" } });`;
const DUPLICATE = { id: expect.any(String), duplicate: true };
const ADDED = { id: expect.any(String), duplicate: false };

/** Each story checks its own results. They are then compared as a whole, with all calls of the services. */
const STORIES = {
  async "jobs, customers and workflows"({ act, called }) {
    const once = [curl("/trials"), curl("/orders/1001 -d"), curl("/payments")];
    // The trial's new mail replaces the waiting one.
    const repeated = [ADDED, DUPLICATE, DUPLICATE];
    const status = (id) => curl("/status", "ID", id);
    const order = curl("DELETE localhost:8787/orders", "DELETE", "GET");
    const added = await act(...once, curl("8787/mails"), curl("/events"), curl("/summaries"));
    expect(added).toEqual(Array(6).fill(ADDED));
    const { id } = added.at(-1);
    expect(await act(...once, status(id), DRAIN)).toEqual([...repeated, { status: "waiting" }]);
    expect(await act(...once, status(id), order, curl("/delivered"))).toEqual([
      ...repeated,
      { status: "done", result: "ok" },
      { status: "waiting" },
      expect.anything(),
    ]);
    const cancels = [curl("DELETE localhost:8787/trials"), curl("DELETE localhost:8787/orders")];
    expect(await act(DRAIN, order, ...cancels)).toEqual([
      { status: "sleeping" },
      { was: "delayed" },
      { was: "delayed" },
    ]);
    expect(await act(DRAIN, order, ...once)).toEqual([{ status: "cancelled" }, ADDED, DUPLICATE, DUPLICATE]);
    expect(called()).toEqual([
      "/book",
      "/charge",
      "/mail",
      "/refund",
      "/ship",
      "/summarize",
      "/webhook/acme",
    ]);
  },

  async "a schedule's fan-out and a rate"({ act, eddy, called }) {
    await act(DRAIN, `await jobs.enqueueMany(scans, Array(11).fill({ body: { file: "a" } }));`);
    await eddy("trigger monthly");
    await act(`while ((await jobs.counts(scans)).ready > 0) ${DRAIN}`);
    await act(DRAIN);
    expect(called()).toEqual([...Array(11).fill("/scan"), ...Array(1_200).fill("/statement")]);
  },

  async "a signal from a handler, and a changed workflow"({ act, eddy, edit, called }) {
    await act(curl("/orders/1001 -d"), DRAIN);
    await edit("orders.ts", "workflow(async (run) => {", "$& await checkForFraud(run);");
    await edit("orders.ts", /^/, 'import { checkForFraud } from "./fraud.ts";\n');
    await eddy("eddy check");
    await act(
      curl("/orders/1001 -d", "1001", "1002"),
      `await jobs.enqueue(parcels, { order: "1001", signedBy: "Ada" });`,
    );
    const orders = ["1001", "1002"].map((id) => `await curl("curl localhost:8787/orders/${id}");`);
    expect(await act(DRAIN, ...orders)).toEqual([{ status: "sleeping" }, { status: "waiting" }]);
    expect(called()).toEqual(["/charge", "/charge", "/fraud", "/ship", "/ship"]);
  },

  async "failed jobs, and a renamed queue"({ act, eddy, edit, called, refusing }) {
    const counts = "see(await jobs.counts(mails));";
    await edit("mails.ts", "concurrency", "maxAttempts: 1, $&");
    refusing.add("/mail");
    await eddy("eddy enqueue mails");
    expect(await act(DRAIN, DRAIN, counts)).toMatchObject([{ failed: 1 }]);
    refusing.clear();
    await eddy("eddy pause");
    expect(await eddy("eddy dead")).toContain("/mail returned 503");
    await eddy("eddy redrive");
    await eddy("eddy run-now");
    expect(await act("await jobs.drain();", counts)).toMatchObject([{ ready: 1, failed: 0 }]);
    await eddy("eddy resume");
    await edit("mails.ts", /export const mails.+/s, sampleWith("mailsNamed").replace(/^import.+/gm, ""));
    await edit("worker.ts", /^(.+queues: \[)/s, 'import { oldMails } from "./mails.ts";\n$1oldMails, ');
    await act(curl("8787/mails"));
    await act(DRAIN);
    expect(called()).toEqual(["/mail", "/mail", "/mail", "/pager"]);
  },

  async "an API with a quota"({ play }) {
    const queues = JSON.stringify(["summaries", "replies", "articles", "embeddings", "documents"]);
    const forEach = (code) =>
      `import * as page from "./quota.ts"; const { jobs } = page; ${code.replace("EACH", `for (const name of ${queues})`)}`;
    const enqueue = `EACH see(await jobs.enqueue(page[name], name, { id: "a" }));`;
    expect(await play(forEach(enqueue))).toEqual(Array(5).fill(ADDED));
    await play(forEach(DRAIN));
    const ended = await play(
      forEach(`EACH see(await jobs.find(page[name], "a").then(({ state, result }) => ({ state, result })));`),
    );
    expect(ended).toMatchObject(Array(5).fill({ state: "done" }));
    expect(await play(forEach(enqueue))).toEqual(Array(5).fill(DUPLICATE));
  },
};

/** Returns all that the story's acts have seen, and the calls of the services. Each act is a process. */
async function transcriptOf(story, EDDY_BROKER, afterAct) {
  const [seen, calls, refusing] = [[], [], new Set()];
  await using project = await scratch(allFiles());
  linkPackages(project.path);
  symlinkSync(ROOT, project.file("node_modules/eddy"));
  await using provider = startProvider(300);
  await using service = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      const { pathname } = new URL(request.url);
      calls.push(`${pathname} ${await request.text()}`);
      return Response.json("ok", { status: refusing.has(pathname) ? 503 : 200 });
    },
  });
  const env = {
    PATH: process.env.PATH,
    EDDY_BROKER,
    SERVICE_URL: service.url.origin,
    OPENAI_BASE_URL: provider.url,
    OPENAI_API_KEY: "dev",
  };
  async function run(command) {
    const { exitCode, stdout, stderr } = await $`bash -c ${command}`
      .cwd(project.path)
      .env(env)
      .nothrow()
      .quiet();
    if (exitCode !== 0) throw new Error(`${command} has exited with ${exitCode}: ${stdout}${stderr}`);
    await afterAct();
    return String(stdout);
  }
  async function play(code) {
    await Bun.write(
      project.file("act.ts"),
      `const seen = [], see = (value) => seen.push(value);
      ${code}
      await jobs.close();
      await Bun.write("seen.json", JSON.stringify(seen));`,
    );
    await run(`${process.execPath} act.ts`);
    seen.push(await Bun.file(project.file("seen.json")).json());
    return seen.at(-1);
  }
  await story({
    play,
    refusing,
    act: (...lines) => play([SHOP, ...lines].join("\n")),
    eddy: (words) =>
      run(commandWith(words).replace("bun --bun eddy", `${process.execPath} ${ROOT}/dist/runtimes/main.js`)),
    edit: async (name, from, to) =>
      Bun.write(project.file(name), (await Bun.file(project.file(name)).text()).replace(from, to)),
    called: () => calls.map((call) => call.split(" ")[0]).sort(),
  });
  const text = JSON.stringify({ seen, calls: calls.sort() });
  return JSON.parse(text.replace(/[\da-f]{8}-[\da-f-]{27}/g, "UUID"));
}

const names = Object.keys(STORIES);
test.each(sized(names.slice(0, 1), names))("%s", async (name) => {
  await using stack = new AsyncDisposableStack();
  const { gateway } = stack.adopt(await startRedisOverHttp({}, { token: "dev" }), (one) => one.stop());
  const onRedis = await transcriptOf(STORIES[name], gateway.url, () => {});
  for (const version of sized(["newest"], ["newest", "2.10"])) {
    const nats = stack.adopt(await startNats({ version, config: 'authorization { token: "dev" }' }), (one) =>
      one.stop(),
    );
    const restart = () => nats.shutDown().then(() => nats.restart());
    expect(await transcriptOf(STORIES[name], nats.url, restart)).toEqual(onRedis);
  }
});
