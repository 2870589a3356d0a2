/** Tests the client on every runtime. What it does is tested in tests/surfaces/http. */
import { afterAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { createApp } from "../../../src/http/mod.ts";
import { Workerd } from "../../support/workerd.ts";
import { memoryBroker, platform } from "../../surfaces/http/fixture.ts";
import { DENO } from "../deno/process.ts";
import { NODE } from "../node/process.ts";

const PROGRAM = join(import.meta.dir, "program.ts");
const app = createApp({ broker: memoryBroker(), platform, requireToken: true, token: "a-token" });
const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => app.fetch(request) });
afterAll(() => server.stop(true));

describe("the client enqueues a job", () => {
  for (const [name, command] of Object.entries({
    Bun: [process.execPath],
    Deno: [DENO, "run", "--no-check", "--no-prompt", "--allow-net=127.0.0.1"],
    Node: [NODE],
  })) {
    test(`on ${name}`, async () => {
      const child = Bun.spawn([...command, PROGRAM, server.url.href], { stdio: ["ignore", "pipe", "pipe"] });
      const [out, err] = await Promise.all([
        new Response(child.stdout).text(),
        new Response(child.stderr).text(),
      ]);
      expect([await child.exited, out, err]).toEqual([0, "ready\n", ""]);
    });
  }

  test("in a Worker", async () => {
    const workerd = await Workerd.start({ entry: join(import.meta.dir, "worker.ts") });
    const response = await workerd.fetch(`/?api=${encodeURIComponent(server.url.href)}`);
    expect(await response.text()).toBe("ready");
    await workerd.stop();
  });
});
