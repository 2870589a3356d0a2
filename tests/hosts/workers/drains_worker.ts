/** A Worker in the README's form, whose jobs report to a sink. `POST /call` calls a method of its `jobs`. */
import { DurableObject, env } from "cloudflare:workers";
import postgres from "postgres";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { metered, takeRows } from "../../../bench/cost/metered_object.ts";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/workers_nats.ts";

const report = async (what) => await (await fetch(`${env.SINK}/${what}`)).text();
const options = { concurrency: 4, ...JSON.parse(env.HANDLER ?? "{}") };

async function handle(job) {
  const { name, fetches = 1, hidden = 0, failures = 0, next, key = "a" } = job.body;
  for (let n = 0; n < hidden; n++) await (await eddyBindingFetch(`${env.SINK}/${name}.hidden${n}`)).text();
  for (let n = 1; n < fetches; n++) await report(`${name}.${n}`);
  if (job.attempt <= failures) return job.retry({ delay: "3s" });
  await report(name);
  if (next) await jobs.for(key).enqueue(others, next);
}

const mails = queue("mails").handle(handle, options);
const others = queue("others").handle(handle, options);
const runs = queue("runs").workflow(async (run) => {
  const { name, sleep, signal, child, undo } = run.body;
  await run.step("begin", () => report(`${name}.began`), { undo: () => report(undo) });
  if (sleep) await run.sleep("nap", sleep);
  if (signal) await run.waitFor(signal);
  if (child) await run.invoke("child", others, child);
  await run.step("end", () => report(name));
});
const queues = { mails, others, runs };

const more = Array.from({ length: env.MORE_QUEUES ?? 0 }, (_, n) => queue(`q${n}`).handle(handle));

const declared = env.TICKS ? [every("tick", "1s", mails, { name: "tick" })] : [];
const client = () => postgres(env.HYPERDRIVE.connectionString);
const jobs = createJobs({
  queues: env.ONE_QUEUE ? [mails] : [mails, others, runs, ...more],
  ...(!env.ONE_QUEUE && { schedules: schedules(...declared) }),
  ...(env.HYPERDRIVE && {
    broker: () => new PostgresBroker({ client: client(), endsClient: true, listen: false }),
  }),
  ...(env.PARTITIONS && { partitions: JSON.parse(env.PARTITIONS), place: (key) => key }),
  ...JSON.parse(env.APP ?? "{}"),
  onError: (_, { kind }) => report(`error.${kind}`),
});

let losesPokes = false;

export class EddyQueue extends metered(jobs.QueueObject, false) {
  async eddyPoke(...args) {
    if (losesPokes) throw new Error("Network connection lost.");
    await super.eddyPoke(...args);
  }
}

/** A class that runs no drains. */
export class Other extends DurableObject {}

const OWN_CALLS = {
  rows: () => takeRows().rowsWritten,
  losePokes: (_, loses) => (losesPokes = loses),
  schedule: (to, name, interval) => jobs.schedules.set(every(name, interval, to, { name })),
  scheduleMany(to, names, interval, start, end) {
    const times = { overlap: "skip", start: new Date(start), end: new Date(end) };
    return Promise.all(names.map((name) => jobs.schedules.set(every(name, interval, to, { name }, times))));
  },
  schedulesOf: (to) => jobs.schedules.list(to),
  now: () => Date.now(),
  byKey: (queue, action, key) => jobs.bulk(action, { queue, key }).catch(String),
  unschedule: (to, name) => jobs.schedules.remove(to, name),
  enqueueFor: (to, key, body) => jobs.for(key).enqueue(to, body),
  inTransaction: (to, body) => client().begin((transaction) => jobs.with(transaction).enqueue(to, body)),
};
const dashboard = jobs.dashboard();

export default {
  async fetch(request) {
    if (new URL(request.url).pathname !== "/call") return await dashboard(request);
    const [method, to, ...args] = await request.json();
    const result = await (OWN_CALLS[method] ?? jobs[method])(queues[to], ...args);
    return Response.json(result ?? null);
  },
  scheduled: jobs.scheduled,
};
