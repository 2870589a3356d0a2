/** `eddy check` on a SQLite file, and with `--url` on a Worker with Durable Objects. */
import { Database } from "bun:sqlite";
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { createClient } from "../../../src/http/clients/client.ts";
import { Workerd } from "../../support/workerd.ts";
import { IMPORT_EDDY, scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const token = "hush-41c7";
const env = { EDDY_TOKEN: token };
const DEPLOYED = join(import.meta.dir, "check_worker.ts");
const JOBS = [
  ["orders", "a b", "small"],
  ["orders", "large", "large"],
  ["orders", "bad", "bad"],
  ["others", "o", "small"],
] as const;

const worker = (...queues: string[]) => `${IMPORT_EDDY}
import { order } from ${JSON.stringify(join(import.meta.dir, "check_queues.ts"))};
const step = () => process.exit(9);
export const jobs = createJobs({ queues: [${queues.join()}] });`;

const FILES = {
  "renamed.ts": worker(
    'queue("orders").workflow((run) => run.step("pay", step))',
    'queue("others").handle(step)',
  ),
  "throws.ts": worker(
    `queue("orders").workflow(async (run) => {
      await run.step("charge", step);
      run.waitFor("review");
      throw new TypeError("oops");
    })`,
  ),
  "longer.ts": worker(
    `queue("orders").workflow(async (run) => {
      await run.step("charge", step);
      await Promise.all([run.waitFor("review"), run.step("new", step)]);
    }, { limits: { running: 1 } })`,
    'queue("others").workflow(order, { deadline: 1 })',
    'queue("unused").workflow(order)',
  ),
  "cloudflare.ts": 'import { connect } from "cloudflare:sockets"; export default connect;',
};

const cleanup = new AsyncDisposableStack();
let cwd = "";
beforeAll(async () => {
  cwd = cleanup.use(await scratch(FILES)).path;
});
afterAll(() => cleanup.disposeAsync());

async function check(target: string, file: string, ...flags: string[]) {
  const { code, out, err } = await eddy(["check", file, target, "--json", ...flags], { cwd, env });
  expect(err).toBe("");
  const report = JSON.parse(out);
  for (const { ids } of report.problems) ids.sort();
  return { code, ...report };
}

function checksOf(target: () => string): void {
  test("the deployed code fits", async () => {
    const fits = { code: 0, ok: true, checked: 3, bodies: 0, problems: [], notes: [], unchecked: [] };
    expect(await check(target(), DEPLOYED)).toEqual(fits);
  });

  test("names runs with a renamed step or a plain handler", async () => {
    const found = (queue: string, reason: RegExp, ...ids: string[]) => ({
      queue,
      effect: "blocked",
      reason: expect.stringMatching(reason),
      ids,
    });
    expect(await check(target(), "renamed.ts")).toMatchObject({
      code: 1,
      problems: [found("orders", /"pay".*"charge"/, "a b", "large"), found("others", /plain handler/, "o")],
      notes: [found("orders", /"pay".*"charge"/, "bad")],
    });
  });

  test("names runs that would fail, and those without a handler", async () => {
    expect((await check(target(), "throws.ts")).problems).toEqual([
      { queue: "orders", effect: "failed", reason: "TypeError: oops", ids: ["a b", "large"] },
      { queue: "others", effect: "blocked", reason: expect.stringContaining("no handler"), ids: ["o"] },
    ]);
  });

  test("a failed run is only a note", async () => {
    const report = await check(target(), "longer.ts", "--queue=orders", "--queue=unused");
    expect(report).toMatchObject({ code: 0, checked: 2, notes: [{ ids: ["bad"] }] });
  });
}

describe("SQLite", () => {
  const broker = "--broker=sqlite:jobs.sqlite";
  beforeAll(async () => {
    for (const [queue, id, body] of JOBS)
      await eddy(["enqueue", queue, `"${body}"`, "--id", id, broker], { cwd });
    await eddy(["drain", DEPLOYED, broker, "--no-wait"], { cwd });
  });

  checksOf(() => broker);

  test("prints the reasons, and writes nothing", async () => {
    using db = new Database(join(cwd, "jobs.sqlite"));
    const version = () => db.query("pragma data_version").get();
    const before = version();
    const { code, out } = await eddy(["check", "longer.ts", broker], { cwd });
    expect(code).toBe(1);
    expect(out).toStartWith(
      "others: 1 run would fail\n  TimeoutError: The run has passed its deadline\n  o\n",
    );
    expect(out).toContain("Note: orders: 1 failed run could no longer be resumed");
    expect(out).toEndWith("Checked 3 unfinished runs: 1 would be blocked or fail\n");
    expect(version()).toEqual(before);
  });

  test("checks more runs than the HTTP API lists", async () => {
    const many = "--broker=sqlite:many.sqlite";
    await eddy(["enqueue", "orders", many], { cwd, input: "1\n".repeat(1_050) });
    await eddy(["drain", DEPLOYED, many, "--no-wait"], { cwd });
    expect((await check(many, "renamed.ts")).problems[0].ids).toHaveLength(1_050);
  });

  test.each([
    [["cloudflare.ts", broker], 1, "only Workers have"],
    [[DEPLOYED, broker, "--queue=order"], 2, 'Did you mean "orders"'],
    [[DEPLOYED, "--broker=sqlite:none.sqlite"], 2, "does not exist"],
  ])("refuses wrong input %#", async (args, code, text) => {
    expect(await eddy(["check", ...args], { cwd })).toMatchObject({
      code,
      err: expect.stringContaining(text),
    });
  });
});

describe("Durable Objects", () => {
  let url = "";
  beforeAll(async () => {
    const entry = join(import.meta.dir, "check_workerd.ts");
    const workerd = await Workerd.start({ entry, bindings: env, objects: { EDDY_QUEUE: "EddyQueue" } });
    cleanup.defer(() => workerd.stop());
    url = (await workerd.url()).href;
    const client = createClient({ url, token });
    for (const [queue, id, body] of JOBS) {
      await client.enqueue(queue, body, { id });
      while (!/delayed|dead/.test((await client.job(queue, id))?.state ?? "")) await Bun.sleep(20);
    }
  });

  checksOf(() => `--url=${url}`);

  test("fails if the API cannot list all jobs", async () => {
    await eddy(["enqueue", "plain", "--delay=1h", "--url", url], { cwd, env, input: "1\n".repeat(1_003) });
    const report = await check(`--url=${url}`, DEPLOYED);
    expect(report).toMatchObject({ code: 1, problems: [], unchecked: [{ queue: "plain", jobs: 3 }] });
  });
});

test("runs no job, even if the file starts a worker", async () => {
  const app = JSON.stringify(join(import.meta.dir, "../../../runtimes/app/mod.ts"));
  await using folder = await scratch({
    "server.ts": `import { createJobs, queue } from ${app};
const orders = queue("orders").workflow((run) => run.step("charge", () => process.exit(9)));
export const jobs = createJobs({ queues: [orders] });
await jobs.enqueue(orders, 1);
await jobs.start();
await new Promise((resolve) => setTimeout(resolve, 300));`,
  });
  const { code, out, err } = await eddy(["check", "server.ts"], { cwd: folder.path });
  expect([code, out + err]).toEqual([0, expect.stringContaining("no jobs run during eddy check")]);
});
