// needs: history, redis, postgres, nats
/** During a deploy, the workers and producers of the previous release take turns with today's. */
import { afterAll, describe, expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startNats } from "../support/nats_server.ts";
import { startPostgres } from "../support/postgres_server.ts";
import { startRedis } from "../support/redis_server.ts";
import { until } from "../support/until.ts";
import { PREVIOUS_RELEASE, ROOT, unpack } from "./stored/releases.ts";

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const release = stack.use(unpack(PREVIOUS_RELEASE));
const folder = stack.adopt(mkdtempSync(join(tmpdir(), "eddy-")), (path) => rmSync(path, { recursive: true }));
const started = async (starting) => stack.adopt(await starting, (server) => server.stop()).url;

async function shop(root: string, broker: string, suffix: string, ran: string[], errors: unknown[]) {
  const { createJobs, jobFor, queue } = await import(join(root, "runtimes/app/mod.ts"));
  const mails = queue(`mails-${suffix}`).handle(
    (job) => {
      if (job.attempt === 1) return job.retry({ delay: 1 });
      ran.push(job.body);
      return `sent ${job.body}`;
    },
    { limits: { perKey: { ordered: true } } },
  );
  const orders = queue(`orders-${suffix}`).workflow(async (run) => {
    // On Redis, this journal gets a tail and then pages.
    const parts = [];
    for (const size of [5_000, 200_000, 200_000]) {
      const name = `part ${parts.length}`;
      parts.push((await run.step(name, () => ran.push(name) && "x".repeat(size))).length);
      await run.waitFor(name);
    }
    return [parts, await run.invoke("receipt", mails, "receipt", { key: "a" })];
  });
  const onError = (error) => errors.push(error);
  const jobs = createJobs({ broker, queues: [mails, orders], log() {}, onError });
  const drain = () => jobs.drain({ budget: { maxWait: 0, maxJobs: 1 } });
  return { jobs, mails, orders, jobFor, drain, [Symbol.asyncDispose]: () => jobs.close() };
}

describe.each([
  ["SQLite", async () => `sqlite:${folder}/jobs.db`],
  ["Redis", () => started(startRedis())],
  ["Postgres", () => started(startPostgres())],
  ["NATS", () => started(startNats())],
])("on %s", (_, start) => {
  let starting: Promise<string> | undefined;

  test.each([
    ["released", [release.root, ROOT]],
    ["new", [ROOT, release.root]],
  ])(
    "runs, ordered jobs and a group end once, if the %s code begins them",
    async (suffix, roots) => {
      const [ran, errors] = [[], []];
      starting ??= start();
      const broker = await starting;
      let turn = 0;
      /** Each turn is a new app, because both versions would share a process's connection to one URL. */
      async function next(work) {
        await using app = await shop(roots[turn++ % 2], broker, suffix, ran, errors);
        return await work(app);
      }
      const drainUntil = (what, holds) =>
        until(what, () => next((app) => app.drain().then(() => holds(app))));

      await next(({ jobs, orders }) => jobs.enqueue(orders, null, { id: "a" }));
      for (const name of ["part 0", "part 1", "part 2"]) {
        // The releases alternate at the steps, and each signals the other's wait.
        turn = Number(name.at(-1));
        await drainUntil(name, () => ran.includes(name));
        await next(({ jobs, orders }) => jobs.signal(orders, "a", name));
      }
      await drainUntil(
        "the run is done",
        async ({ jobs, orders }) => (await jobs.find(orders, "a")).state === "done",
      );
      const result = await next(({ jobs, orders }) => jobs.result(orders, "a"));
      expect(result).toEqual([[5_000, 200_000, 200_000], "sent receipt"]);

      turn = 0;
      await next(({ jobs, mails, jobFor }) => {
        const members = ["first", "second"].map((body) => ({ body, key: "a" }));
        return jobs.enqueueMany(mails, members, { whenDone: jobFor(mails, "last", { key: "a" }) });
      });
      await drainUntil("the group is done", () => ran.includes("last"));
      expect(ran).toEqual(["part 0", "part 1", "part 2", "receipt", "first", "second", "last"]);
      expect(errors).toEqual([]);
    },
    180_000,
  );
});
