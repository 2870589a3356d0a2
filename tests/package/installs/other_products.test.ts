// needs: registry
/** Runs the other products' samples in docs/recipes/moving-workflows.md with their makers' packages, without their services. */
import { afterAll, beforeAll, expect, setDefaultTimeout, test } from "bun:test";
import { convertV4MiniflareOptions, Miniflare } from "miniflare";
import { pageAt } from "../../support/pages.ts";
import { until } from "../../support/until.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { sh } from "./oldest.ts";

setDefaultTimeout(300_000);

/** Trigger.dev's test helper imports `ai`. */
const SDKS = "inngest@4.24.0 @inngest/test@1.0.0 @trigger.dev/sdk@4.8.3 @trigger.dev/core@4.8.3 ai@7.0.187";

const { blocks } = pageAt("docs/recipes/moving-workflows.md");
const samples = blocks.filter(({ language }) => language === "js").map(({ body }) => body);
const [inngest, trigger, cloudflare] = samples as [string, string, string];
const shop = new Bun.Transpiler({ loader: "ts" }).transformSync(blocks[0]!.body);

const folder = await scratch({ "package.json": '{ "type": "module" }', "shop.js": shop });
afterAll(() => folder[Symbol.asyncDispose]());
// The SDKs bring over 400 packages, for which npm takes minutes.
beforeAll(() => sh(`bun add --ignore-scripts --registry "$(npm config get registry)" ${SDKS}`, folder.path));

/** Runs a program in Node. A local server at `process.env.SERVICE` gives `reply` to each of its requests. */
async function run(program: string, reply: object) {
  const requests: { path: string; body: unknown }[] = [];
  await using service = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      requests.push({ path: new URL(request.url).pathname, body: await request.json() });
      return Response.json(reply, { headers: { "x-trigger-jwt": "token" } });
    },
  });
  await Bun.write(folder.file("main.js"), `import { charge } from "./shop.js";\n${program}`);
  // An SDK probes `localStorage`, which makes Node print a warning.
  const output = await sh("node --no-experimental-webstorage main.js", folder.path, {
    SERVICE: service.url.origin,
  });
  return { lines: output.split("\n"), requests };
}

test("each sample has a test here", () => expect(samples).toHaveLength(3));

test("Inngest's sample sends its events, charges, and asks to wait for the review", async () => {
  const { lines, requests } = await run(
    `import { InngestTestEngine } from "@inngest/test";
    import { Inngest } from "inngest";
    const inngest = new Inngest({ id: "shop", eventKey: "key", baseUrl: process.env.SERVICE });
    ${inngest}
    const events = [{ name: "order/placed", data: { id: "A-1" } }];
    const { step } = await new InngestTestEngine({ function: inngest.funcs[0], events }).executeStep("review");
    console.log(inngest.funcs[0].opts.triggers[0].event);
    console.log(step.op, step.name, step.opts.timeout, step.opts.if);`,
    { status: 200, ids: ["event"] },
  );
  expect(requests).toMatchObject([
    { path: "/e/key", body: [{ name: "order/placed", data: { id: "A-1" } }] },
    { path: "/e/key", body: [{ name: "order/reviewed", data: { id: "A-1", stars: 5 } }] },
  ]);
  expect(lines).toEqual([
    "Charged A-1",
    "order/placed",
    "WaitForEvent order/reviewed 1w event.data.id == async.data.id",
  ]);
});

test("Trigger.dev's sample triggers its task, which asks to wait 14 days and charges", async () => {
  const { lines, requests } = await run(
    `import { runInMockTaskContext } from "@trigger.dev/sdk/ai/test";
    import { resourceCatalog } from "@trigger.dev/core/v3";
    import { configure, task, wait } from "@trigger.dev/sdk";
    configure({ baseURL: process.env.SERVICE, accessToken: "tr_dev_key" });
    ${trigger}
    Date.now = () => 0;
    await runInMockTaskContext(({ ctx }) => resourceCatalog.getTask("trials").fns.run({ customer: "ada" }, { ctx }));`,
    { id: "run", waitpoint: { id: "wait" }, waitUntil: "1970-01-15" },
  );
  expect(requests).toMatchObject([
    { path: "/api/v1/tasks/trials/trigger", body: { payload: '{"json":{"customer":"ada"}}' } },
    { path: "/engine/v1/runs/run_test/wait/duration", body: { date: "1970-01-15T00:00:00.000Z" } },
  ]);
  expect(lines).toEqual(["Charged ada"]);
});

/** Returns the output of Cloudflare's sample and how its run ended. `more` is code to run after the sample. */
async function onCloudflare(timeout: string, more = "") {
  const [workflow, start] = cloudflare.split(/^(?=await env\.)/m) as [string, string];
  expect(workflow).toContain('timeout: "1 day"');
  const main = `import { WorkflowEntrypoint } from "cloudflare:workers";
    ${shop}
    ${workflow.replace("1 day", timeout)}
    export default {
      async fetch({ method }, env) {
        if (method === "POST") { ${start}; ${more} }
        const { status } = await (await env.ORDERS.get("A-1")).status();
        if (status === "complete" || status === "errored") console.log("Ended", status);
        return new Response();
      },
    };`.replaceAll("export const", "const");
  const lines: string[] = [];
  const miniflare = new Miniflare(
    convertV4MiniflareOptions({
      cf: false,
      compatibilityDate: "2026-04-01",
      modules: [{ type: "ESModule", path: "main.js", contents: main }],
      workflows: { ORDERS: { name: "orders", className: "Orders" } },
      handleStructuredLogs: ({ level, message }) => void (level === "log" && lines.push(message)),
    }),
  );
  try {
    const url = await miniflare.ready;
    expect(await (await fetch(url, { method: "POST" })).text()).toBe("");
    // Logs can arrive after the response, so the end is a line among them.
    const end = () => lines.findIndex((line) => line.startsWith("Ended"));
    await until("the run ends", async () => (await fetch(url)).ok && end() >= 0);
    return lines.slice(0, end() + 1);
  } finally {
    await miniflare.dispose();
  }
}

test("Cloudflare's sample keeps the charge after an approval", async () => {
  const approve = 'await (await env.ORDERS.get("A-1")).sendEvent({ type: "approval", payload: {} });';
  expect(await onCloudflare("1 day", approve)).toEqual(["Charged A-1", "Ended complete"]);
});

test("Cloudflare's sample refunds when its wait times out", async () => {
  expect(await onCloudflare("1 second")).toEqual(["Charged A-1", "Refunded A-1", "Ended errored"]);
});
