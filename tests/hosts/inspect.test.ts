/** The doctor names each fault of a host. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";
import { NODE } from "./node/process.ts";

const pathOf = (file: string) => JSON.stringify(join(import.meta.dir, "../..", file));

/** Returns the problems of a process whose platform has these members instead of its own. */
async function problemsWith(members: string, env = {}) {
  await using folder = await scratch({
    "main.mjs": `
      import { AsyncLocalStorage } from "node:async_hooks";
      import { nodePlatform } from ${pathOf("runtimes/platform/node.ts")};
      import { emptyContext } from ${pathOf("runtimes/platform/shared/empty_context.ts")};
      import { inspectProcess } from ${pathOf("runtimes/platform/process/inspect.ts")};
      import { checkHost } from ${pathOf("src/doctor/host.ts")};
      const requests = new AsyncLocalStorage();
      globalThis[Symbol.for("@vercel/request-context")] = { get: () => requests.getStore() };
      const platform = { ...nodePlatform(), inspect: () => inspectProcess(platform), ${members} };
      const request = { headers: { "x-vercel-oidc-token": "token" } };
      console.log(JSON.stringify(await requests.run(request, () => checkHost(platform))));`,
  });
  await using running = new RunningCommand([NODE, folder.file("main.mjs")], { env });
  const { code, out, err } = await running.ended();
  expect(code, err).toBe(0);
  const findings: { check: string; status: string; message: string }[] = JSON.parse(out);
  return findings.filter(({ status }) => status !== "ok").map((one) => `${one.status}: ${one.message}`);
}

test.each([
  ["a context that stays", "emptyContext: async () => (run) => run()", /^failed: .*as another tenant/],
  ["a lost token", "emptyContext", /^failed: Jobs do not get Vercel's OIDC token/],
  ["a rejection that escapes", "containRejections: async (run) => run()", /^failed: .*end the process/],
  ["an old runtime", `bun: (process.versions.bun = "1.2.10")`, /^warning: Eddy is not tested on Bun 1.2.10/],
])("%s", async (_, members, problem) => {
  expect(await problemsWith(members)).toEqual([expect.stringMatching(problem)]);
});

test("a process that any rejection would end is warned, and not tried", async () => {
  expect(await problemsWith("", { NODE_OPTIONS: "--unhandled-rejections=strict" })).toEqual([
    expect.stringMatching(/^warning: .*end the process/),
  ]);
});

test("an idle Bun passes the check of rejections each time, and keeps no listener", async () => {
  await using folder = await scratch({
    "main.mjs": `
      import { bunPlatform } from ${pathOf("runtimes/platform/bun.ts")};
      import { inspectProcess } from ${pathOf("runtimes/platform/process/inspect.ts")};
      const statuses = [];
      while (statuses.length < 20)
        statuses.push((await inspectProcess(bunPlatform())).find(({ check }) => check === "rejections").status);
      console.log(JSON.stringify({ statuses, listeners: process.listenerCount("unhandledRejection") }));`,
  });
  await using running = new RunningCommand([process.execPath, folder.file("main.mjs")], {});
  const { code, out, err } = await running.ended();
  expect(code, err).toBe(0);
  expect(JSON.parse(out)).toEqual({ statuses: Array(20).fill("ok"), listeners: 0 });
});
