/** Tests `eddy/workers` in workerd: the dashboard's files, partitions, and the options for requests. */
import { afterAll, afterEach, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { JobsOptions } from "../../../runtimes/app/options/options.ts";
import { SCRIPT } from "../../../src/http/dashboard/assets.ts";
import { eventually } from "../../support/eventually.ts";
import { Workerd } from "../../support/workerd.ts";

const built = mkdtempSync(join(tmpdir(), "eddy-assets-"));
const api = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response(null, { status: 204 }) });
const headers = { authorization: "Bearer test" };
let workerd: Workerd;

beforeAll(async () => {
  await Bun.$`${process.execPath} ${resolve(import.meta.dir, "../../../tools/dashboard/write_assets.ts")} ${built}`;
});
afterEach(() => workerd.stop());
afterAll(async () => {
  await api.stop(true);
  rmSync(built, { recursive: true });
});

async function start(options: JobsOptions, more: { assets?: string; inMemory?: boolean } = {}) {
  workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "entry_worker.ts"),
    objects: { EDDY_QUEUE: "Queues" },
    bindings: {
      EDDY_TOKEN: "test",
      OPTIONS: JSON.stringify(options),
      API: more.inMemory ? api.url.href : "",
    },
    rules: { requests: 50, connections: 6 },
    ...(more.assets && { assets: { directory: join(built, more.assets), binding: "EDDY_ASSETS" } }),
  });
}

async function expectPageAt(path: string) {
  const page = await workerd.fetch(path);
  expect(page.headers.get("content-security-policy")).toContain("script-src 'self'");
  const links = [...(await page.text()).matchAll(/(?:src|href)="([^"]+)"/g)].map(
    ([, link]) => link as string,
  );
  const files = await Promise.all(
    links.map((link) => workerd.fetch(new URL(link, `http://a${path}`).pathname)),
  );
  expect(files.map(({ status }) => status)).toEqual([200, 200, 200]);
  expect(await files[2]?.text()).toBe(SCRIPT);
}

test("the dashboard's files come from static assets, also below a partition", async () => {
  await start({ partitions: { a: "objects:a", b: "objects:b" } }, { assets: "assets" });
  for (const path of ["/admin", "/admin/", "/admin/partitions/b/"]) await expectPageAt(path);
  expect(await workerd.json("/admin/openapi.json")).toHaveProperty("openapi");

  await workerd.json("/admin/partitions/b/v1/queues/calls/jobs", { method: "POST", headers, body: '""' });
  await eventually(
    () => workerd.json<number>("/ran"),
    (ran) => ran === 1,
  );
});

test.each([
  ["no assets", {}],
  ["other assets", { assets: "assets/eddy-dashboard" }],
])("with %s, the page says what to do, and the API and embedded files work", async (_, more) => {
  await start({}, more);
  const page = await workerd.fetch("/admin");
  expect([page.status, await page.text()]).toEqual([503, expect.stringContaining("EDDY_ASSETS")]);
  expect((await workerd.fetch("/admin/v1/queues", { headers })).status).toBe(200);
  await expectPageAt("/embedded");
});

test("a broker's URL is refused", async () => {
  await start({ broker: "http://127.0.0.1:1" });
  const response = await workerd.fetch("/admin/v1/queues", { headers });
  expect([response.status, await response.text()]).toEqual([
    503,
    expect.stringContaining("a function as broker"),
  ]);
});

test.each([
  [{}, { requests: 3, isPatched: true }],
  [{ patchFetch: false }, { requests: 1, isPatched: false }],
])("of fetch, a kept fetch and job.fetch, a drain with %j counts %j", async (options, expected) => {
  await start(options, { inMemory: true });
  expect(await workerd.json<object>("/counted")).toEqual(expected);
});

test("a drain in the background runs as many jobs as their declared requests allow", async () => {
  await start({ budget: { requestsPerJob: 10 } }, { inMemory: true });
  expect(await workerd.json<number>("/background")).toBe(3);
});
