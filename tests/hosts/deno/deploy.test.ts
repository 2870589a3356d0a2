/** Runs apps on Deno, in a model of Deno Deploy's rules. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { eddy, RunningCommand, scratch } from "../../surfaces/cli/process.ts";
import { DENO, ROOT } from "./process.ts";

async function storeWithJobs() {
  const folder = await scratch();
  const env = { EDDY_BROKER: `sqlite:${folder.file("jobs.sqlite")}`, NO_COLOR: "1" };
  const input = '{"to":"ada@example.com","subject":"x"}\n'.repeat(3);
  await eddy(["enqueue", "emails"], { env, input });
  const model = join(import.meta.dir, "programs/deploy_model.ts");
  return {
    ...folder,
    json: async (...args: string[]) => JSON.parse((await eddy([...args, "--json"], { env })).out),
    deploy: (app: string, DENO_TIMELINE: string) =>
      new RunningCommand([DENO, "run", "--quiet", "-A", model, join(ROOT, app)], {
        cwd: ROOT,
        env: { ...env, DENO_TIMELINE },
      }),
  };
}

test.each([
  ["production", 0],
  ["", 0],
  ["git-branch/main", 3],
])("the example starts on the timeline %p, and leaves %i of 3 jobs", async (timeline, ready) => {
  await using store = await storeWithJobs();
  await using app = store.deploy("examples/deno_cron.ts", timeline);
  expect(await app.exited()).toMatchObject({
    code: 0,
    err: ready === 0 ? "" : expect.stringContaining("runs no jobs"),
    out: expect.stringContaining("Warm-up: 200"),
  });
  expect(await store.json("stats", "emails")).toMatchObject([{ ready, held: 0, delayed: 0, dead: 0 }]);
});

test("after SIGINT, running jobs are released with a grace that ends before Deploy's SIGKILL", async () => {
  await using store = await storeWithJobs();
  await using app = store.deploy("tests/hosts/deno/programs/deploy_app.ts", "git-branch/staging");
  await app.outputs(/Job started/);
  app.signal("SIGINT");
  expect(await app.exited()).toMatchObject({ code: 0, out: expect.stringContaining("Grace: 2000 ms") });
  expect(await store.json("stats", "emails")).toMatchObject([{ ready: 3, held: 0 }]);
});
