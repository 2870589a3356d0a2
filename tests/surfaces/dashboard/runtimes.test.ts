// needs: browser
/** The dashboard on every runtime. Bun serves it in the other tests. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { DENO, denoEnv, ROOT } from "../../hosts/deno/process.ts";
import { NODE } from "../../hosts/node/process.ts";
import { openPage, startBrowser } from "../../support/browser.ts";
import { Workerd } from "../../support/workerd.ts";
import { TOKEN } from "./tokens.ts";

const PROGRAM = `
import { dashboard } from "./src/http/dashboard/mod.ts";
const response = await dashboard.request("http://localhost/dashboard/");
console.log(response.status, (await response.text()).slice(0, 15));`;

test.each([
  { runtime: "Node", command: [NODE, "--input-type=module", "--eval", PROGRAM] },
  { runtime: "Deno", command: [DENO, "eval", "--quiet", PROGRAM] },
])("$runtime serves it without a build step", async ({ command }) => {
  const child = Bun.spawn([...command], { cwd: ROOT, env: denoEnv(), stdio: ["ignore", "pipe", "pipe"] });
  const [out, errors] = await Promise.all([
    new Response(child.stdout).text(),
    new Response(child.stderr).text(),
  ]);
  expect({ out, errors }).toEqual({ out: "200 <!doctype html>\n", errors: "" });
});

test("a Worker serves it, and shows sizes and rates", async () => {
  const entry = join(import.meta.dir, "worker.ts");
  const [workerd, browser] = await Promise.all([
    Workerd.start({ entry, objects: { EDDY_QUEUE: "EddyQueue" } }),
    startBrowser(),
  ]);
  const server = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    fetch: ({ url, headers }) => workerd.fetch(url.slice(new URL(url).origin.length), { headers }),
  });
  try {
    const { page, faults } = await openPage(browser, `${server.url}dashboard/`, {
      session: { "eddy-token": TOKEN },
    });
    await page.waitForSelector("tbody tr");
    const headings = await page.$$eval("thead th", (cells) => cells.map(({ textContent }) => textContent));
    expect(headings).toEqual([
      "Queue",
      "Done/min",
      "Errors/min",
      "Ready",
      "Waited",
      "Oldest",
      "Running",
      "Waiting or delayed",
      "Failed",
      "Job time",
    ]);
    expect(faults).toEqual([]);
  } finally {
    await Promise.all([browser.close(), server.stop(true), workerd.stop()]);
  }
});
