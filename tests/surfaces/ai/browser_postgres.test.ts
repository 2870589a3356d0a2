// needs: browser, postgres, solo
/** The page and the chat of the template `workers-chat` in Chromium, on workerd and on Node with Postgres. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { BunPlugin } from "bun";
import type { Browser, HTTPRequest, Page } from "puppeteer-core";
import jsr from "../../../deno.json" with { type: "json" };
import { NODE } from "../../hosts/node/process.ts";
import { accessibilityFaults, openPage, startBrowser } from "../../support/browser.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { sized } from "../../support/sized.ts";
import { Workerd } from "../../support/workerd.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const TEMPLATE = join(ROOT, "templates/workers-chat");
const COUNT = Array.from({ length: 200 }, (_, index) => index + 1).join(" ");

/** Gives the template Eddy's source instead of the package, and the tests' React. */
const source: BunPlugin = {
  name: "source",
  setup(build) {
    build.onResolve({ filter: /^eddy(\/|$)/ }, ({ path }) => ({
      path: join(ROOT, jsr.exports[path.replace("eddy", ".") as "."]),
    }));
    build.onResolve({ filter: /^(@ai-sdk\/)?react/ }, ({ path }) => ({
      path: Bun.resolveSync(path, import.meta.dir),
    }));
  },
};

let browser: Browser;
let script: Blob;
beforeAll(async () => {
  browser = await startBrowser();
  script = (await Bun.build({ entrypoints: [join(TEMPLATE, "page.tsx")], plugins: [source] })).outputs[0]!;
}, 300_000);
afterAll(() => browser?.close());

/** Wrangler serves these two files as assets. */
async function serveAssets(page: Page): Promise<void> {
  const files: Record<string, Blob> = { "/": Bun.file(join(TEMPLATE, "index.html")), "/page.js": script };
  await page.setRequestInterception(true);
  page.on("request", async (request: HTTPRequest) => {
    const file = files[new URL(request.url()).pathname];
    await (file ? request.respond({ contentType: file.type, body: await file.text() }) : request.continue());
  });
}

/** A visitor with a chat and a cookie of their own opens the first one's address. */
async function expectRefused(server: string, address: string): Promise<void> {
  const context = await browser.createBrowserContext();
  const page = await context.newPage();
  await serveAssets(page);
  const statuses = () =>
    page.evaluate(async () => {
      const url = `/chats/${location.hash.slice(1)}`;
      const message = { id: "1", role: "user", parts: [{ type: "text", text: "mine" }] };
      const posts = Object.entries({ message, approval: { id: "1", approved: true }, stop: { id: "1" } });
      const headers = { "Content-Type": "application/json" };
      const all = [(await fetch(url)).status];
      for (const [name, value] of posts)
        all.push(
          (await fetch(url, { method: "POST", headers, body: JSON.stringify({ name, value }) })).status,
        );
      return all;
    });
  for (const hasCookie of [false, true]) {
    if (hasCookie) await page.goto(`${server}chats/new`);
    await page.goto("about:blank");
    await page.goto(address);
    await page.waitForSelector("[role=alert]");
    expect(await page.$eval("[role=alert]", (one) => one.textContent)).toContain("another visitor");
    expect([await page.$$("article"), await statuses()]).toEqual([[], [403, 403, 403, 403]]);
    expect(await context.cookies()).toHaveLength(Number(hasCookie));
  }
  await context.close();
}

async function expectChat(server: string): Promise<void> {
  const { page, faults } = await openPage(browser, "about:blank");
  await serveAssets(page);
  await page.goto(server);
  await page.waitForSelector("main");
  const lines = () => page.$$eval("article", (all) => all.map((one) => one.textContent));
  const shows = (text: string) =>
    page.waitForFunction((text) => document.querySelector("main")?.textContent.includes(text), {}, text);
  const is = (status: string) => page.waitForSelector(`main[data-status=${status}]`);
  const click = (name: string) => page.locator(`xpath///button[.="${name}"]`).click();
  const say = async (text: string) => {
    await page.locator("input").fill(text);
    await click("Send");
    await page.waitForFunction(() => document.querySelector("input")?.value === "");
  };

  await say("weather");
  await shows("21");
  await is("ready");
  const weather = 'Let me look.weather({"city":"Lisbon"}): output-availableDone: {"degrees":21}';
  expect(await lines()).toEqual(["weather", weather]);

  await say("book");
  await shows("Approve");
  await page.reload();
  await shows("Approve");
  expect(await accessibilityFaults(page)).toEqual([]);
  await click("Approve");
  await shows("booking");
  await say("book again");
  await click("Deny");
  await shows("Then I will not.");

  await say("count");
  await shows("1 2 3");
  await Promise.all([page.waitForResponse((response) => response.status() === 204), say("first")]);
  await page.reload();
  await is("streaming");
  await say("second");
  await shows('You said "second". Try "weather", "book" or "count".');
  await is("ready");

  await say("count again");
  await page.waitForFunction(() => document.querySelectorAll("article")[13]?.textContent.includes("1 2 3"));
  await click("Stop");
  await is("ready");
  const all = await lines();
  expect(all).toEqual([
    ...[
      "weather",
      weather,
      "book",
      expect.stringMatching(/^I need your approval.book\S+ output-availableDone: \S+$/),
    ],
    ...[
      "book again",
      'I need your approval.book({"city":"Lisbon"}): output-deniedThen I will not.',
      "count",
      COUNT,
    ],
    ...["first", "second"].flatMap((text) => [text, `You said "${text}". Try "weather", "book" or "count".`]),
    ...["count again", COUNT.slice(0, Math.min(all[13]!.length, COUNT.length - 1))],
  ]);
  await page.reload();
  await shows("count again");
  expect(await lines()).toEqual(all);
  await expectRefused(new URL(server).href, page.url());

  const survives = async (expected: unknown[]) => {
    const same = (json: string) =>
      JSON.stringify([...document.querySelectorAll("article")].map((one) => one.textContent)) === json;
    await page.waitForFunction(same, {}, JSON.stringify(expected));
    await is("ready");
    await page.reload();
    await page.waitForFunction(same, {}, JSON.stringify(expected));
    await is("ready");
  };
  await page.locator('xpath/(//button[.="Edit"])[2]').click();
  await shows("Cancel");
  await say("book now");
  await click("Deny");
  const booking = ["weather", weather, "book now"];
  await survives([...booking, all[5]]);
  await click("Regenerate");
  await click("Approve");
  await shows("booking");
  await is("ready");
  const again = (await lines())[3];
  expect(again).toMatch(/output-availableDone: \S+$/);
  await survives([...booking, again]);
  await Promise.all([page.waitForResponse((response) => response.status() === 204), click("Clear")]);
  await survives([]);
  // An empty page proves nothing until the stream has loaded, so another turn follows.
  await say("weather");
  await survives(["weather", weather]);
  expect(faults).toEqual([]);
  await page.close();
}

test("the template's server has under 40 lines", () => {
  const text = ["worker.ts", "index.ts"].map((name) => readFileSync(join(TEMPLATE, name), "utf8")).join("");
  expect(text.split("\n").length).toBeLessThan(40);
});

test("on workerd, with the limits of the free plan", async () => {
  await using stack = new AsyncDisposableStack();
  const workerd = await Workerd.start({
    entry: join(TEMPLATE, "index.ts"),
    plugins: [source],
    bindings: { EDDY_TOKEN: "secret" },
    objects: { EDDY_QUEUE: "EddyQueue" },
    rules: { requests: 50, connections: 6, frozenClock: true },
  });
  stack.defer(() => workerd.stop());
  await expectChat((await workerd.url()).href);
  expect((await workerd.records()).filter(({ refused, error }) => refused > 0 || error !== null)).toEqual([]);
}, 300_000);

// The page and the conversation are the same, so CI leaves this host out.
test.each(sized([], ["Node with Postgres"]))(
  "on %s",
  async () => {
    await using stack = new AsyncDisposableStack();
    const cwd = stack.adopt(mkdtempSync(join(tmpdir(), "eddy-chat-")), (path) =>
      rmSync(path, { recursive: true }),
    );
    const postgres = stack.adopt(await startPostgres(), (one) => one.stop());
    symlinkSync(join(ROOT, "node_modules"), join(cwd, "node_modules"));
    const imports = { serve: join(import.meta.dir, "node_server.ts"), chats: join(TEMPLATE, "worker.ts") };
    const lines = Object.entries(imports).map(
      ([name, path]) => `import { ${name} } from ${JSON.stringify(path)};`,
    );
    await Bun.write(join(cwd, "main.ts"), `${lines.join("")} await serve(chats);`);
    const built = await Bun.build({
      entrypoints: [join(cwd, "main.ts")],
      target: "node",
      packages: "bundle",
      plugins: [
        {
          name: "node",
          setup: (build) =>
            void build.onResolve({ filter: /^eddy\/workers$/ }, () => ({
              path: join(ROOT, "runtimes/app/cloudflare/elsewhere.ts"),
            })),
        },
        source,
      ],
    });
    await Bun.write(join(cwd, "main.mjs"), built.outputs[0]!);
    const env = { ...process.env, EDDY_BROKER: postgres.url, EDDY_TOKEN: "secret" };
    const child = stack.use(Bun.spawn([NODE, "main.mjs"], { cwd, env, stderr: "inherit" }));
    const { value } = await child.stdout.getReader().read();
    await expectChat(new TextDecoder().decode(value).trim());
  },
  300_000,
);
