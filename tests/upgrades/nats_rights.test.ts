// needs: nats, history
/** Today's code works for users who have only the permissions that the previous release's manual lists. */
import { afterAll, describe, expect, test } from "bun:test";
import { execFileSync } from "node:child_process";
import { queue } from "../../runtimes/app/mod.ts";
import { entriesOf, granted } from "../support/nats_rights.ts";
import { type NatsVersion, startNats } from "../support/nats_server.ts";
import { until } from "../support/until.ts";
import { PREVIOUS_RELEASE, ROOT, unpack } from "./stored/releases.ts";

const [release, withFewerSubjects] = [unpack(PREVIOUS_RELEASE), unpack("23faddf0")];
afterAll(() => {
  for (const folder of [release, withFewerSubjects]) folder[Symbol.dispose]();
});

const manual = execFileSync("git", ["show", `${PREVIOUS_RELEASE}:docs/reference/brokers/nats.md`], {
  cwd: ROOT,
  encoding: "utf8",
});
const [QUEUE = [], , STATE = []] = manual.match(/^permissions \{[^`]+/gm)!.map(entriesOf);
const WORKER = QUEUE.filter(({ part }) => part <= 1);
const USERS = {
  owner: QUEUE,
  producer: QUEUE.filter(({ part }) => part === 0),
  worker: WORKER,
  stateWorker: [...WORKER, ...STATE],
};
/** Too many for a client to list them all. */
const FAR_JOBS = 210;
const NO_WAIT = { budget: { maxWait: 0 } };

/** Starts a server whose queue the given versions have opened in turn, as its owner. */
async function deployment(version: NatsVersion, roots: readonly string[]) {
  const users = Object.entries(USERS).map(
    ([user, entries]) => `{ user: ${user}, password: p, ${granted(entries)} }`,
  );
  const stack = new AsyncDisposableStack();
  const config = `authorization { users: [${users}] }`;
  const { url } = stack.adopt(await startNats({ version, config }), (server) => server.stop());
  const errors: unknown[] = [];
  const as = async (user: keyof typeof USERS, queues?: unknown[], root = ROOT) => {
    const { createJobs } = await import(`${root}/runtimes/app/mod.ts`);
    const { NatsBroker } = await import(`${root}/adapters/nats/mod.ts`);
    const broker = () => new NatsBroker({ url, user, password: "p" });
    const jobs = createJobs({
      broker,
      queues,
      log: () => {},
      onError: (error: unknown) => errors.push(error),
    });
    return stack.adopt(jobs, (one) => one.close());
  };
  for (const root of roots) {
    const emails = (await import(`${root}/runtimes/app/mod.ts`)).queue("emails").handle(() => {});
    await (await as("owner", [emails], root)).drain(NO_WAIT);
  }
  const far = Array.from({ length: FAR_JOBS }, (_, at) => ({ body: "far", delay: 86_400_000 + at * 60_000 }));
  const { queue: queueOf } = await import(`${roots.at(-1)}/runtimes/app/mod.ts`);
  await (await as("producer", undefined, roots.at(-1))).enqueueMany(queueOf("emails"), far);
  return Object.assign(stack, { as, errors });
}

test("a stream that lacks two subjects is refused with the cure, until its owner has looked at it", async () => {
  await using app = await deployment("newest", [withFewerSubjects.root]);
  const emails = queue("emails");
  const enqueue = async () => (await app.as("producer")).enqueue(emails, "later", { delay: "1h" });
  await expect(enqueue()).rejects.toThrow(
    "lacks the subjects eddy.jobs.emails.later.*.*.*.> and eddy.jobs.emails.keys.*.line. Add them, or run `eddy stats` once",
  );
  const owner = await app.as("owner");
  expect(await owner.counts(emails)).toMatchObject({ delayed: FAR_JOBS });
  await enqueue();
  expect(await owner.counts(emails)).toMatchObject({ delayed: FAR_JOBS + 1 });
});

for (const version of ["2.10", "newest"] as const)
  describe.each([
    ["streams of the previous release", [release.root]],
    ["streams of 0.6.0 that their owner has opened since", [withFewerSubjects.root, ROOT]],
    ["new streams", [ROOT]],
  ])(`the server ${version}, %s`, (_, roots) => {
    test.each(["worker", "stateWorker"] as const)("a producer's jobs run as the user %s", async (user) => {
      await using app = await deployment(version, roots);
      const ran: string[] = [];
      const emails = queue<string>("emails").handle((job) => {
        if (job.body === "retried" && job.attempt === 1) return job.retry({ delay: 20 });
        ran.push(job.body);
        if (job.body === "dead") job.deadLetter("Invalid address");
      });
      const sent = {
        dead: {},
        delayed: { delay: 30 },
        high: { priority: "high" },
        low: { priority: "low", delay: 30 },
        named: {},
        retried: {},
      };
      for (const way of ["drain", "start"]) {
        // An id needs the permissions for the state.
        const hasState = user === "stateWorker";
        const [producer, worker] = [await app.as("producer"), await app.as(user, [emails])];
        if (way === "start") await worker.start();
        for (const [body, options] of Object.entries({ ...sent, named: hasState ? { id: way } : {} }))
          await ("id" in options ? worker : producer).enqueue(emails, body, options);
        await until("all jobs have run", async () => {
          if (way === "drain") await worker.drain(NO_WAIT);
          return ran.length >= Object.keys(sent).length;
        });
        await worker.close();
        expect(ran.splice(0).sort()).toEqual(Object.keys(sent));
      }
      const viewer = await app.as(user);
      await until("only the far jobs and the dead letters are left", async () => {
        const { ready, delayed, failed } = await viewer.counts(emails);
        return ready === 0 && delayed === FAR_JOBS && failed === 2;
      });
      expect(app.errors.map(String).filter((text) => !text.includes("Invalid address"))).toEqual([]);
    });

    test("a workflow runs with the permissions for the state", async () => {
      await using app = await deployment(version, roots);
      const emails = queue("emails").workflow(async (run) => {
        await run.sleep("pause", 60);
        return run.step("send", () => "sent");
      });
      const jobs = await app.as("stateWorker", [emails]);
      const { id } = await jobs.enqueue(emails, "hello", { delay: 30 });
      await until("the run is done", async () => {
        await jobs.drain(NO_WAIT);
        return (await jobs.find(emails, id))?.state === "done";
      });
      expect([await jobs.result(emails, id), app.errors]).toEqual(["sent", []]);
    });
  });
