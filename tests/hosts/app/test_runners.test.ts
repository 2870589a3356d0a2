/** `testJobs` under other test runners, and `eddy check` for an app with bindings, on the built package. */
import { afterAll, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const ROOT = join(import.meta.dir, "../../..");
const cwd = mkdtempSync(join(tmpdir(), "eddy-"));
afterAll(() => rmSync(cwd, { recursive: true }));
mkdirSync(join(cwd, "node_modules"));
symlinkSync(ROOT, join(cwd, "node_modules/eddy"));
symlinkSync(join(ROOT, "tests/node_modules/vitest"), join(cwd, "node_modules/vitest"));

const app = (step: string, context: string) => `import { createJobs, queue } from "eddy/app";
export const orders = queue("orders").workflow(async (run) => {
  const { db } = run.context;
  await run.step("${step}", () => db.charge(), { undo: (id) => db.refunds.push(id) });
  await run.sleep("pack", "1 day");
  await run.step("ship", () => Promise.reject(new Error("closed")));
});
export const jobs = createJobs({ queues: [orders], context: ${context} });\n`;
const onWorkers = (step: string) => `import { DurableObject, env } from "cloudflare:workers";
const { connectionString } = env.HYPERDRIVE;
${app(step, "({ env }) => ({ db: env.HYPERDRIVE.connectionString })")}
export class Own extends DurableObject {}
export class EddyQueue extends jobs.QueueObject {}`;
const testWith = (runner: string) => `${runner}
import assert from "node:assert/strict";
import { testJobs } from "eddy/testing";
import { jobs, orders } from "./jobs.ts";
test("refunds", async () => {
  const db = { refunds: [] };
  await using app = testJobs(jobs, { context: { db }, steps: { charge: () => "ch_1" } });
  await jobs.enqueue(orders, 1);
  await app.pass("2 days");
  assert.deepEqual(db.refunds, ["ch_1"]);
});`;
const FILES = {
  "package.json": '{ "type": "module", "dependencies": { "eddy": "*" } }',
  "jobs.ts": app("charge", "() => ({ db: { charge() {} } })"),
  "same.ts": onWorkers("charge"),
  "renamed.ts": onWorkers("pay"),
  "bun.test.ts": testWith('import { test } from "bun:test";'),
  "vitest.test.ts": testWith('import { test } from "vitest";'),
  "deno.test.ts": testWith("const { test } = Deno;"),
};
for (const [name, text] of Object.entries(FILES)) writeFileSync(join(cwd, name), text);

function run(line: string) {
  const env = {
    ...process.env,
    PATH: `${ROOT}/node_modules/.bin:${ROOT}/tests/node_modules/.bin:${process.env.PATH}`,
    NO_COLOR: "1",
  };
  const { exitCode, stdout, stderr } = Bun.spawnSync(line.split(" "), { cwd, env });
  return [exitCode, `${stdout}${stderr}`];
}

test.each(["bun test ./bun.test.ts", "vitest run vitest.test.ts", "deno test -A --no-check deno.test.ts"])(
  "%s",
  (line) => {
    expect(run(line)).toEqual([0, expect.stringContaining("1 pass")]);
  },
);

test.each(["bun", "node", "deno run -A"])("eddy check replays an app with bindings: %s", (runtime) => {
  const eddy = (args: string) => run(`${runtime} node_modules/eddy/dist/runtimes/main.js ${args}`);
  eddy("enqueue orders 1 --worker jobs.ts");
  eddy("drain jobs.ts --no-wait");
  expect(eddy("check same.ts --json")).toEqual([0, expect.stringMatching(/"checked":[1-3]/)]);
  expect(eddy("check renamed.ts")).toEqual([1, expect.stringContaining('calls step "pay"')]);
});
