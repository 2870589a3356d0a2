/** A Worker whose queues may have objects of their own. It takes Eddy as an argument, so releases can be mixed. */
import { env } from "cloudflare:workers";

const report = async (what) => await (await fetch(`${env.SINK}/${what}`)).text();

export function appOf({ createJobs, every, jobFor, queue, schedules }, options = JSON.parse(env.APP)) {
  async function handle(job) {
    const { name = "alert", retryIn, fails, followUp, next, heeds } = job.body;
    if (heeds)
      return await fetch(`${env.SINK}/${name}`, { signal: job.signal }).catch(() =>
        report(`aborted.${name}`),
      );
    await report(name === "occurrence" ? `${name}.${job.id}` : job.attempt > 1 ? `${name}.again` : name);
    if (fails) throw new Error("It failed");
    if (retryIn && job.attempt === 1) return job.retry({ delay: retryIn });
    if (followUp) await job.enqueue(queues[followUp.to], followUp);
    if (next) await jobs.for(next.key ?? "a").enqueue(queues[next.to], next);
  }
  const queues = Object.fromEntries(
    Object.entries(JSON.parse(env.QUEUES)).map(([name, own]) => [name, queue(name).handle(handle, own)]),
  );
  if (env.RUNS)
    queues.runs = queue("runs").workflow(async (run) => {
      const { name, signal, child } = run.body;
      if (signal) await run.waitFor(signal);
      if (child) await run.invoke("child", queues[child.to], child);
      await run.step("end", () => report(name));
    });
  const jobs = createJobs({
    queues: Object.values(queues),
    schedules: schedules(),
    onFailure: queues.mails,
    onError: (_, { kind }) => kind !== "job" && report(`error.${kind}`),
    ...(options.partitions && { place: (key) => key }),
    ...options,
  });
  const calls = {
    group: (to, all, last) =>
      jobs.enqueueMany(to, all, { group: last.name, whenDone: jobFor(queues[last.to], last) }),
    schedule: (to) => jobs.schedules.set(every("each", "1s", to, { name: "occurrence" })),
    unschedule: (to) => jobs.schedules.remove(to, "each"),
    enqueueManyFor: (to, key, all) => jobs.for(key).enqueueMany(to, all),
    enqueueWithoutOptions: (to, body) => createJobs({}).enqueue(to, body),
  };
  return { jobs, call: (method, to, ...args) => (calls[method] ?? jobs[method])(queues[to], ...args) };
}

export function workerOf({ jobs, call }, { QueueObject } = jobs) {
  const woken = new Set();
  const hints = new Set();
  let unreachable = [];

  class EddyQueue extends QueueObject {
    #name = this.ctx.id.name?.replace("eddy drains", "").trim() || "shared";

    async eddyPoke(...args) {
      if (unreachable.includes(this.#name)) throw new Error("Network connection lost.");
      woken.add(this.#name);
      await super.eddyPoke(...args);
    }

    alarm() {
      woken.add(this.#name);
      return super.alarm();
    }

    crash() {
      this.ctx.abort();
    }
  }

  const calls = {
    /** Returns the objects that had an event since the last call. */
    woken: () => [...woken].filter((name) => woken.delete(name)).sort(),
    losePokes: (...names) => (unreachable = names),
    crash: (name) =>
      env.EDDY_DRAINS.get(env.EDDY_DRAINS.idFromName(`eddy drains  ${name}`))
        .crash()
        .catch(() => {}),
    /** Returns the regions that were asked for since the first call. A local workerd ignores them. */
    hints() {
      env.EDDY_DRAINS.get = function (id, options) {
        hints.add(options?.locationHint);
        return Object.getPrototypeOf(this).get.call(this, id, options);
      };
      return [...hints];
    },
  };
  const dashboard = jobs.dashboard();
  async function fetch(request) {
    if (new URL(request.url).pathname !== "/call") return await dashboard(request);
    const [method, ...args] = await request.json();
    return Response.json((await (method in calls ? calls[method](...args) : call(method, ...args))) ?? null);
  }
  return { EddyQueue, handler: { fetch, scheduled: jobs.scheduled } };
}
