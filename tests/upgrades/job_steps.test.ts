// needs: redis, nats, postgres, history
/** Jobs that 0.11.0 began with `job.step`: `eddy check` lists them, and today's workers never run them. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { startNats } from "../support/nats_server.ts";
import { startPostgres } from "../support/postgres_server.ts";
import { startRedis } from "../support/redis_server.ts";
import { eddy, scratch } from "../surfaces/cli/process.ts";
import { ROOT, unpack } from "./stored/releases.ts";

const QUEUES = ["plain", "batch", "workflow"];
/** The ids of the unfinished jobs that have called `job.step` or a wait. */
const BEGUN = ["only-waits", "parent", "ready", "retries", "sleeps"];
const WORKER = `import { createJobs, queue } from ${JSON.stringify(join(ROOT, "runtimes/app/mod.ts"))};
export default createJobs({
  queues: [queue("plain").handle(() => {}), queue("batch").handleBatch(() => {}), queue("workflow").workflow(() => {})],
});`;

const BROKERS = {
  sqlite: async (folder: string) => ({ url: `sqlite:${folder}/jobs.sqlite`, stop: async () => {} }),
  redis: () => startRedis(),
  nats: () => startNats(),
  postgres: () => startPostgres(),
};

const cleanup = new DisposableStack();
let release: typeof import("../../runtimes/app/mod.ts");
beforeAll(async () => {
  const { root } = cleanup.use(unpack("8689419b"));
  // The build writes this file, so git does not have it.
  const assets = "src/http/dashboard/assets.ts";
  await Bun.write(join(root, assets), Bun.file(join(ROOT, assets)));
  release = await import(join(root, "runtimes/app/mod.ts"));
});
afterAll(() => cleanup.dispose());

const log = () => {};
const AT_ONCE = { budget: { maxWait: 0 } };

async function until(isReached: () => Promise<boolean>): Promise<void> {
  while (!(await isReached())) await Bun.sleep(50);
}

/** Returns the app of 0.11.0. A job's id says where it stops, unless `isFinishing`. */
function releasedApp(broker: string, charged: string[], isFinishing = false, hold?: Promise<void>) {
  const children = release.queue("children");
  const handler = async (job) => {
    if (job.id === "only-waits") return await job.waitFor("go");
    if (job.id === "no-steps") {
      job.progress(50);
      job.write("text");
      await job.enqueue(children, "follow-up");
      if (!isFinishing) throw new Error("later");
      return;
    }
    // On some brokers, the step is then a line behind the first one.
    job.progress(1);
    await job.step("charge", () => charged.push(`${job.queue} ${job.id}`) && "paid");
    if (job.id === "sleeps") await job.sleep("rest", "1d");
    if (job.id === "parent") await job.invoke("child", children, "body", { delay: "1d" });
    if (isFinishing) return;
    if (job.id === "running") await hold;
    throw job.id === "failed" ? new release.PermanentError("no") : new Error("later");
  };
  const options = { backoff: () => 86_400_000, keepDone: {} };
  const queues = QUEUES.map((name) => release.queue(name).handle(handler, options));
  const jobs = release.createJobs({ broker, log, queues: [...queues, children.handle(() => {})] });
  return Object.assign(jobs, { [Symbol.asyncDispose]: () => jobs.close() });
}

async function store(kind: keyof typeof BROKERS, stack: AsyncDisposableStack) {
  const folder = stack.use(await scratch({ "worker.ts": WORKER }));
  const server = stack.adopt(await BROKERS[kind](folder.path), (started) => started.stop());
  const charged: string[] = [];
  await using old = releasedApp(server.url, charged);
  const ids = [...BEGUN, "failed", "no-steps"];
  for (const name of QUEUES) for (const id of ids) await old.enqueue(release.queue(name), "body", { id });
  await old.drain(AT_ONCE);
  for (const name of QUEUES) await old.runNow(release.queue(name), "ready");
  expect(charged).toHaveLength(5 * QUEUES.length);
  return { server, folder, charged };
}

describe.each(Object.keys(BROKERS))("%s", (kind) => {
  test("eddy check lists them in each state, and 0.11.0 then finishes them", async () => {
    await using stack = new AsyncDisposableStack();
    const { server, folder, charged } = await store(kind, stack);
    const check = (...flags: string[]) =>
      eddy(["check", `--broker=${server.url}`, ...flags], { cwd: folder.path });
    const found = async () => {
      const { code, out } = await check("--json");
      const idsOf = (all) => Object.fromEntries(all.map(({ queue, ids }) => [queue, ids.sort()]));
      const { problems, notes } = JSON.parse(out);
      return { code, problems: idsOf(problems), notes: idsOf(notes) };
    };
    const inEachQueue = (ids: string[]) => Object.fromEntries(QUEUES.map((name) => [name, ids]));
    expect(await found()).toEqual({ code: 1, problems: inEachQueue(BEGUN), notes: inEachQueue(["failed"]) });
    if (kind === "postgres")
      expect([...(await server.client()`select n from eddy.version`)]).toEqual([{ n: 10 }]);

    const plain = release.queue("plain");
    {
      const hold = Promise.withResolvers<void>();
      await using live = releasedApp(server.url, charged, false, hold.promise);
      await live.enqueue(plain, "body", { id: "running" });
      await live.start();
      await until(async () => (await live.find(plain, "running"))?.steps.charge === "paid");
      const { out } = await check("--queue=plain").finally(hold.resolve);
      expect(out).toMatch(/^plain: 6 jobs would fail\n.*Finish them under Eddy 0.11 first\n.*running/);
      expect(out).toContain("Note: plain: 1 failed job could no longer be redriven");
      await until(async () => (await live.find(plain, "running"))?.state === "delayed");
    }

    await using old = releasedApp(server.url, charged, true);
    await old.runNow(plain, "running");
    for (const one of QUEUES.map((name) => release.queue(name))) {
      for (const id of ["ready", "retries", "sleeps", "failed"]) await old.runNow(one, id);
      await old.signal(one, "only-waits", "go");
      const [child] = (await old.find(one, "parent")).children;
      await old.runNow(release.queue(child.queue), child.id);
    }
    await old.start();
    for (const name of QUEUES)
      for (const id of [...BEGUN, "failed"])
        await until(async () => (await old.find(release.queue(name), id))?.state === "done");
    await until(async () => (await old.find(plain, "running"))?.state === "done");
    expect(charged).toEqual([...new Set(charged)]);
    expect(await found()).toEqual({ code: 0, problems: {}, notes: {} });
  }, 180_000);

  test("they become dead letters with their steps, also after a redrive and a move", async () => {
    await using stack = new AsyncDisposableStack();
    const { server, folder } = await store(kind, stack);
    const ran: string[] = [];
    const note = (job) => void ran.push(`${job.queue} ${job.id}`);
    const queues = [
      queue("plain").handle(note),
      queue("batch").handleBatch((jobs) => jobs.forEach(note)),
      queue("workflow").workflow(note),
    ];
    const children = queue("children");
    const open = (broker: string) =>
      stack.adopt(createJobs({ broker, log, queues: [...queues, children.handle(() => {})] }), (one) =>
        one.close(),
      );
    const expectDead = async (jobs, ids: string[]) => {
      for (const name of QUEUES) {
        for (const id of ids) {
          await until(async () => {
            await jobs.drain(AT_ONCE);
            return (await jobs.find(queue(name), id))?.state === "dead";
          });
          const { steps, failure } = await jobs.find(queue(name), id);
          expect(failure.message).toContain("Redrive it under Eddy 0.11, or enqueue the rest as a new job");
          if (id !== "only-waits") expect(steps).toEqual({ charge: "paid" });
        }
      }
      expect(ran.toSorted()).toEqual(["batch no-steps", "plain no-steps", "workflow no-steps"]);
    };

    const jobs = open(server.url);
    for (const one of QUEUES.map((name) => queue(name))) {
      const sleeping = await jobs.find(one, "sleeps");
      expect(sleeping).toMatchObject({
        steps: { charge: "paid" },
        waitingFor: [{ kind: "sleep", name: "rest" }],
      });
      const [child] = (await jobs.find(one, "parent")).children;
      await jobs.runNow(children, child.id);
      await jobs.signal(one, "only-waits", "go");
      for (const id of ["retries", "sleeps", "no-steps"]) await jobs.runNow(one, id);
    }
    const shown = await eddy(["job", "plain", "ready", `--broker=${server.url}`], { cwd: folder.path });
    expect(shown.out).toMatch(/steps +charge/);
    await expectDead(jobs, BEGUN);

    for (const name of QUEUES) await jobs.redrive(queue(name));
    await expectDead(jobs, [...BEGUN, "failed"]);

    const target = `sqlite:${folder.file("moved.sqlite")}`;
    const move = await eddy(
      ["move", ...QUEUES, "children", "--any-queue", "--from", server.url, "--to", target],
      { cwd: folder.path },
    );
    expect(move).toMatchObject({ code: 0 });
    const moved = open(target);
    for (const name of QUEUES) await moved.redrive(queue(name));
    await expectDead(moved, [...BEGUN, "failed"]);
  }, 180_000);
});

test("eddy check lists them through the HTTP API of 0.11.0", async () => {
  await using stack = new AsyncDisposableStack();
  const { server, folder } = await store("sqlite", stack);
  const token = "hush-41c7-hush-41c7";
  const fetch = stack.use(releasedApp(server.url, [])).dashboard({ token });
  const site = stack.adopt(Bun.serve({ port: 0, hostname: "127.0.0.1", fetch }), (one) => one.stop(true));
  const args = ["check", "--url", site.url.href, "--queue=plain", "--json"];
  const { code, out } = await eddy(args, { cwd: folder.path, env: { EDDY_TOKEN: token } });
  const { problems, notes } = JSON.parse(out);
  expect(code).toBe(1);
  expect(problems.flatMap(({ ids }) => ids).sort()).toEqual(BEGUN);
  expect(notes).toMatchObject([{ queue: "plain", ids: ["failed"] }]);
}, 180_000);
