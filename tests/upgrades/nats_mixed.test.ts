// needs: nats, history
/** Producers and workers of the previous release share their queues with today's, and all are killed. */
import { afterAll, expect, test } from "bun:test";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { Jobs, QueueDefinition } from "../../runtimes/app/mod.ts";
import { eventually } from "../support/eventually.ts";
import { NatsCluster } from "../support/nats_cluster.ts";
import { startNats } from "../support/nats_server.ts";
import { Operator } from "../support/nats_tap.ts";
import { sized } from "../support/sized.ts";
import { until } from "../support/until.ts";
import type { Body, JobEvent, Part } from "./nats_mixed_program.ts";
import { PREVIOUS_RELEASE, ROOT, unpack } from "./stored/releases.ts";

const [release, withShortSubjects] = [unpack(PREVIOUS_RELEASE), unpack("23faddf0")];
afterAll(() => {
  for (const folder of [release, withShortSubjects]) folder[Symbol.dispose]();
});

const KILLS_EACH = sized(1, 10);
/** Too many for a client to list them all. */
const FAR_JOBS = 210;
/** So many that a client lists only the jobs that are due soon. */
const MANY_FAR_JOBS = 5_000;
const DAY_MS = 86_400_000;
const TIMEOUT_MS = 600_000;

// Each consumer also has a queue to itself, where no other can make up for a job that it overlooks.
const QUEUES = ["shared", "old", "new", "drained"];
const PARTS: readonly Part[] = [
  { root: release.root, role: "producer", queues: QUEUES },
  { root: ROOT, role: "producer", queues: QUEUES },
  { root: release.root, role: "worker", queues: ["shared", "old"] },
  { root: ROOT, role: "worker", queues: ["shared", "new"] },
  { root: ROOT, role: "drains", queues: ["shared", "drained"] },
];

function start(part: Part, broker: string) {
  const args = [`${import.meta.dir}/nats_mixed_program.ts`, JSON.stringify({ ...part, broker })];
  const child = spawn(process.execPath, args, { stdio: ["pipe", "pipe", "inherit"] });
  const closed = once(child, "close");
  const events: JobEvent[] = [];
  createInterface(child.stdout).on("line", (line) => events.push(JSON.parse(line)));
  const kill = async () => {
    child.kill("SIGKILL");
    await closed;
  };
  return { ...part, child, events, kill };
}

/** Closes the app afterwards, because both versions would share a process's connection to one URL. */
async function forEachQueue(
  root: string,
  broker: string,
  use: (jobs: Jobs, target: QueueDefinition<Body>) => Promise<unknown>,
) {
  const { createJobs, queue } = await import(`${root}/runtimes/app/mod.ts`);
  const jobs = createJobs({ broker });
  try {
    for (const name of QUEUES) await use(jobs, queue(name));
  } finally {
    await jobs.close();
  }
}

/** Lets a version's worker run a job from each queue, which sets the queue up. Then adds far jobs. */
async function prepare(root: string, broker: string, length: number) {
  await forEachQueue(root, broker, (jobs, target) =>
    jobs.enqueue(target, { name: root + target.name, notBefore: 0 }),
  );
  const { events, kill } = start({ root, role: "worker", queues: QUEUES }, broker);
  const hasRun = (queue: string) => events.some(({ name }) => name === root + queue);
  await until("the queues are set up", () => QUEUES.every(hasRun)).finally(kill);
  const body = { name: "far", notBefore: Date.now() + DAY_MS };
  const far = Array.from({ length }, (_, at) => ({ body, delay: DAY_MS + at * 60_000 }));
  await forEachQueue(root, broker, (jobs, target) => jobs.enqueueMany(target, far));
}

/** @param farJobs how many far jobs today's code adds to each queue, beside those with short subjects. */
async function share(broker: string, farJobs: number) {
  await using stack = new AsyncDisposableStack();
  await prepare(withShortSubjects.root, broker, FAR_JOBS);
  await prepare(ROOT, broker, farJobs);
  // The streams now have both forms of a delayed job's subject.
  const operator = stack.adopt(await Operator.connect(broker.split(",")[0]!), (one) => one.close());
  const short = await operator.api("STREAM.INFO.EDDY_JOBS_old", {
    subjects_filter: "eddy.jobs.old.later.*.*.*",
  });
  expect(short.total).toBe(FAR_JOBS);

  const started: ReturnType<typeof start>[] = [];
  const work = async (part: Part) => {
    const one = stack.adopt(start(part, broker), ({ kill }) => kill());
    started.push(one);
    const count = 20 + Math.random() * 20;
    await until(`the ${part.role} of ${part.root} has worked`, () => one.events.length > count);
    return one;
  };
  await Promise.all(
    PARTS.map(async (part) => {
      for (let kills = 0; kills < KILLS_EACH; kills++) await (await work(part)).kill();
      await work(part);
    }),
  );
  for (const { role, kill } of started) if (role === "producer") await kill();

  const all = (kind: JobEvent["kind"]) =>
    started.flatMap(({ events }) => events).filter((one) => one.kind === kind);
  const lost = () => {
    const done = new Set(all("done").map(({ name }) => name));
    return all("accepted").filter(({ name }) => !done.has(name));
  };
  await until("all jobs have run", () => lost().length === 0).finally(() => expect(lost()).toEqual([]));
  const left = { ready: 0, delayed: FAR_JOBS + farJobs, running: 0, failed: 0 };
  for (const root of [release.root, ROOT])
    await forEachQueue(root, broker, (jobs, target) =>
      eventually(
        () => jobs.counts(target),
        (counts) => Bun.deepEquals(counts, left),
      ),
    );
  const retries = Map.groupBy(all("retried"), ({ name }) => name);
  expect(retries.size).toBeGreaterThan(0);
  expect([...all("retried"), ...all("done")].filter(({ at, notBefore }) => at < notBefore)).toEqual([]);
  expect(
    all("done").filter(({ name, at }) => retries.get(name)?.every(({ nextAt }) => at < nextAt!)),
  ).toEqual([]);
  expect(started.filter(({ child }) => child.exitCode !== null).map(({ role }) => role)).toEqual([]);
  console.log(
    `${all("accepted").length} jobs, ${all("done").length} runs, ${KILLS_EACH * PARTS.length} kills`,
  );
}

for (const farJobs of sized([], [FAR_JOBS, MANY_FAR_JOBS]))
  test(
    `no job is lost or early on a cluster, beside ${farJobs} far jobs`,
    async () => {
      const cluster = await NatsCluster.start("newest", { canBeCut: false });
      await share(`${cluster.urls.join()}?replicas=3`, farJobs).finally(() => cluster.stop());
    },
    TIMEOUT_MS,
  );

for (const [version, farJobs] of [
  ["2.10", FAR_JOBS],
  ["newest", MANY_FAR_JOBS],
  ...sized(
    [],
    [
      ["2.10", MANY_FAR_JOBS],
      ["newest", FAR_JOBS],
    ],
  ),
] as const)
  test(
    `no job is lost or early on the server ${version}, beside ${farJobs} far jobs`,
    async () => {
      const server = await startNats({ version });
      await share(server.url, farJobs).finally(() => server.stop());
    },
    TIMEOUT_MS,
  );
