// needs: redis, nats, release
/** Long jobs among short ones, in crons on the free plan, with the default lease and real times. */
import { expect, test } from "bun:test";
import { join } from "node:path";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { Workerd } from "../../support/workerd.ts";

test.concurrent.each(["redis", "nats"])(
  "30 crons on %s run 2,000 short jobs and ten of 45 s, each once",
  async (name) => {
    await using stack = new AsyncDisposableStack();
    const server = name === "nats" ? await startNats() : await startRedisOverHttp();
    stack.defer(() => server.stop());
    const env =
      name === "nats"
        ? { EDDY_BROKER: server.url }
        : { UPSTASH_REDIS_REST_URL: server.gateway.url, UPSTASH_REDIS_REST_TOKEN: server.gateway.token };
    const ends = [];
    const fetch = ({ url }) => new Response(`${ends.push(url.split("/").at(-1))}`);
    const sink = stack.use(Bun.serve({ hostname: "127.0.0.1", port: 0, fetch })).url.origin;
    const workerd = await Workerd.start({
      entry: join(import.meta.dir, "long_jobs_worker.ts"),
      bindings: env,
      flags: ["nodejs_compat"],
      rules: { requests: 50, connections: 6, frozenClock: true },
    });
    stack.defer(() => workerd.stop());

    const jobs = createJobs({ broker: name === "nats" ? server.url : () => server.connect() });
    stack.defer(() => jobs.close());
    const long = (n) => ({ id: `long${n}`, body: { ms: 45_000, sink } });
    const short = (n) => ({ id: `short${n}`, body: { ms: 20, sink: n % 3 === 0 ? sink : null } });
    const all = {
      mixed: [...Array(2_000).keys()].flatMap((n) => (n % 400 === 35 ? [long(n), short(n)] : short(n))),
      long: [0, 1, 2, 3, 4].map(long),
    };
    for (const [to, list] of Object.entries(all)) await jobs.enqueueMany(queue(to), list);

    const left = async () => {
      const counts = await Promise.all(Object.keys(all).map((one) => jobs.counts(queue(one))));
      return counts.reduce(
        (sum, { ready, delayed, running, failed }) => sum + ready + delayed + running + failed,
        0,
      );
    };
    let crons = 0;
    for (; crons < 30 && (await left()) > 0; crons++) expect(await workerd.scheduled()).toBe("ok");
    const requests = (await workerd.records()).map((record) => record.requests);
    console.log(`${name}: ${crons} crons, with these requests: ${requests.join(" ")}`);
    expect(await left()).toBe(0);
    expect((await workerd.records()).filter(({ refused }) => refused > 0)).toEqual([]);
    const calling = [...all.mixed, ...all.long].filter(({ body }) => body.sink);
    expect(ends.toSorted()).toEqual(calling.map(({ id }) => `${id}?attempt=1`).sort());
  },
  900_000,
);
