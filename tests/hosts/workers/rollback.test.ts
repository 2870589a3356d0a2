/** A deploy drops the handler of a queue in a Durable Object, and a rollback brings it back. */
import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { Workerd } from "../../support/workerd.ts";
import { scratch } from "../../surfaces/cli/process.ts";

async function begin() {
  const folder = await scratch();
  const ran = Promise.withResolvers<string>();
  const api = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch({ url }) {
      ran.resolve(new URL(url).pathname);
      return new Response("");
    },
  });
  let workerd: Workerd | undefined;
  return {
    ran: ran.promise,
    async deploy(hasHandler: boolean) {
      await workerd?.stop();
      workerd = await Workerd.start({
        entry: resolve(import.meta.dir, "rollback_worker.ts"),
        folder: folder.path,
        objects: { EDDY_QUEUE: "EddyQueue" },
        bindings: { API: api.url.origin, HAS_HANDLER: hasHandler ? "1" : "" },
      });
      return workerd;
    },
    async [Symbol.asyncDispose]() {
      await workerd?.stop();
      await api.stop(true);
      await folder[Symbol.asyncDispose]();
    },
  };
}

const WARNING = expect.stringMatching(/^mails: .*no handler/);

test("a job that came due without its handler runs after the rollback, without any call", async () => {
  await using app = await begin();
  const broken = await app.deploy(false);
  await broken.json("/", { method: "POST", body: "100" });
  // The warning comes with the first poll, after 30 seconds. That is when `eventually` would give up.
  const warnings = () => broken.json<string[]>("/");
  while ((await warnings()).length === 0) await Bun.sleep(100);
  expect(await warnings()).toEqual([WARNING]);
  await app.deploy(true);
  expect(await app.ran).toBe("/ada");
}, 120_000);

test("without the handler, the pauses grow to five minutes, and a new instance does not warn again", async () => {
  await using app = await begin();
  const HOUR = 3_600_000;
  await (await app.deploy(true)).json("/", { method: "POST", body: String(HOUR) });
  const broken = await app.deploy(false);
  const alarmAfter = (ms: number) => broken.json<{ pauseMs: number; warnings: string[] }>(`/?after=${ms}`);
  expect(await alarmAfter(HOUR)).toEqual({ pauseMs: 30_000, warnings: [WARNING] });
  expect((await alarmAfter(HOUR + 60_000)).pauseMs).toBeGreaterThanOrEqual(60_000);
  await broken.restart();
  expect(await alarmAfter(2 * HOUR)).toEqual({ pauseMs: 300_000, warnings: [] });
}, 120_000);
