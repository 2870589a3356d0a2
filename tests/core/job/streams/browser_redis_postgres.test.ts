// needs: browser, postgres, redis
/** A plain EventSource in Chromium follows a job from another origin, on each store. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser } from "puppeteer-core";
import { NODE } from "../../../hosts/node/process.ts";
import { openPage, startBrowser } from "../../../support/browser.ts";
import { eventually } from "../../../support/eventually.ts";
import { startRedisOverHttp } from "../../../support/gateway.ts";
import { startPostgres } from "../../../support/postgres_server.ts";
import { Workerd } from "../../../support/workerd.ts";
import { TOKEN, WORDS } from "./story.ts";

let browser: Browser;
const site = Bun.serve({ port: 0, hostname: "127.0.0.1", fetch: () => new Response("Another origin") });
beforeAll(async () => {
  browser = await startBrowser();
}, 300_000);
afterAll(() => Promise.all([browser?.close(), site.stop(true)]));

/** Runs in the page. Resolves when the EventSource has closed by itself. */
function follow(url: string) {
  const source = new EventSource(url);
  const seen = { text: "", pieces: 0, responses: 0, progress: [] as unknown[], done: [] as unknown[] };
  const on = (type: string, use: (data: string) => void) =>
    source.addEventListener(type, (event) => use(JSON.parse(event.data)));
  on("text", (text) => Object.assign(seen, { text: seen.text + text, pieces: seen.pieces + 1 }));
  on("reset", (text) => Object.assign(seen, { text }));
  on("progress", (value) => seen.progress.push(value));
  on("done", (result) => seen.done.push(result));
  source.onopen = () => seen.responses++;
  return new Promise<typeof seen>((resolve) => {
    source.onerror = () => source.readyState === source.CLOSED && resolve(seen);
  });
}

/** Follows a story while it runs, and again after its end. `drain` is called until it has ended. */
async function expectStory(api: string, drain?: () => Promise<unknown>) {
  const headers = { authorization: `Bearer ${TOKEN}` };
  const post = async (path: string) => {
    const init = { method: "POST", body: "{}", headers };
    return (await fetch(`${api}v1/queues/stories/${path}`, init)).json();
  };
  const { page, faults } = await openPage(browser, site.url.href);
  const { id } = await post("jobs");
  const url = `${api}v1/stream?token=${(await post(`jobs/${id}/stream-token`)).token}`;
  const following = page.evaluate(follow, url);
  const delayed = async () => {
    await drain?.();
    return (await (await fetch(`${api}v1/queues/stories/delayed`, { headers })).json()).jobs[0];
  };
  expect(await eventually(delayed, Boolean)).toMatchObject({
    waitingFor: [{ kind: "signal", name: "approved" }],
  });
  expect((await post(`jobs/${id}/signals/approved`)).outcome).toBe("delivered");
  while (!(await Promise.race([following, Bun.sleep(200)]))) await drain?.();
  const live = await following;
  const whole = { text: `Title\n${WORDS.join("")}Ending 2`, progress: [1], done: [{ words: WORDS.length }] };
  expect(live).toMatchObject(whole);
  expect(live.pieces).toBeGreaterThan(1);
  expect(await page.evaluate(follow, url)).toMatchObject({ ...whole, responses: 1 });
  expect(faults).toEqual([]);
  await page.close();
}

test.each([
  ["bun", "SQLite"],
  ["node", "Postgres"],
])("from a %s process with %s", async (runtime, store) => {
  await using stack = new AsyncDisposableStack();
  const cwd = stack.adopt(mkdtempSync(join(tmpdir(), "eddy-stream-")), (path) =>
    rmSync(path, { recursive: true }),
  );
  const broker =
    store === "SQLite" ? "sqlite:jobs.sqlite" : stack.adopt(await startPostgres(), (one) => one.stop()).url;
  const main = join(import.meta.dir, `../../../../runtimes/${runtime}/main.ts`);
  const args = ["worker", join(import.meta.dir, "story_process.ts"), "--http", "0", "--broker", broker];
  const log = Bun.file(join(cwd, "log"));
  const child = Bun.spawn([runtime === "node" ? NODE : process.execPath, main, ...args], {
    cwd,
    env: { ...process.env, EDDY_TOKEN: TOKEN },
    stdout: log,
  });
  stack.use(child);
  const address = /http:\/\/127\.0\.0\.1:\d+/;
  const api = `${address.exec(
    await eventually(
      () => log.text(),
      (text) => address.test(text),
    ),
  )}/`;
  await eventually(
    () => fetch(`${api}health`),
    ({ ok }) => ok,
  );
  await expectStory(api);
});

test.each(["a Durable Object", "Redis and a cron"])(
  "from a Worker on the free plan, with %s",
  async (store) => {
    await using stack = new AsyncDisposableStack();
    const redis = store.includes("Redis")
      ? stack.adopt(await startRedisOverHttp(), (one) => one.stop())
      : undefined;
    const workerd = await Workerd.start({
      entry: join(import.meta.dir, "story_worker.ts"),
      rules: { requests: 50, connections: 6, frozenClock: true },
      ...(redis
        ? {
            bindings: {
              EDDY_TOKEN: TOKEN,
              EDDY_BROKER: redis.gateway.url,
              EDDY_BROKER_TOKEN: redis.gateway.token,
            },
          }
        : { bindings: { EDDY_TOKEN: TOKEN }, objects: { EDDY_QUEUE: "EddyQueue" } }),
    });
    stack.defer(() => workerd.stop());
    await expectStory((await workerd.url()).href, redis && (() => workerd.scheduled()));
    const records = await workerd.records();
    expect(records.filter(({ refused, error }) => refused > 0 || error !== null)).toEqual([]);
  },
);
