// needs: redis, nats
/**
 * Crons on the free plan work off a backlog, and nothing fails. A job that a cron cuts short repeats its
 * effect in a later one. The receiver counts the effects, and the broker counts the jobs that have ended.
 */
import { describe, expect } from "bun:test";
import { join } from "node:path";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { seededRandom } from "../../../runtimes/simulated.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { sharedTest } from "../../support/shared_test.ts";
import { sized } from "../../support/sized.ts";
import { Workerd } from "../../support/workerd.ts";

const SEED = Number(process.env.SEED ?? 1);
const CRONS = sized(6, 20);
const CRONS_PER_ISOLATE = sized(6, 5);
const SLOTS = [1, 4, 10, 50];
/** More jobs than the crons can claim from a queue. */
const BACKLOG = 25 * CRONS + 50;

/** Yields one to five, shuffled again and again. So the jobs that end cost the same in either queue. */
function* oneToFive(random) {
  for (;;) {
    const left = [1, 2, 3, 4, 5];
    while (left.length > 0) yield* left.splice(Math.floor(random() * left.length), 1);
  }
}

/** `calls` returns the paths that a job fetches. Only `mail` has an effect. */
const WORKLOADS = [
  { name: "one to five fetches", queues: 2, calls: (size) => ["mail", ...Array(size - 1).fill("save")] },
  { name: "load, mail and save", queues: 1, calls: () => ["load", "mail", "save"] },
];

const BROKERS = {
  async "Redis over HTTP"() {
    const { gateway, connect, stop } = await startRedisOverHttp();
    const env = { EDDY_BROKER: gateway.url, EDDY_BROKER_TOKEN: gateway.token };
    return { env, broker: () => connect(), [Symbol.asyncDispose]: stop };
  },
  async NATS() {
    const server = await startNats();
    return {
      env: { EDDY_BROKER: server.url },
      broker: server.url,
      [Symbol.asyncDispose]: () => server.stop(),
    };
  },
};

async function runCrons({ env, broker }, workload, slots) {
  await using stack = new AsyncDisposableStack();
  const mails = [];
  const fetch = ({ url }) => {
    if (url.endsWith("/mail")) mails.push(url);
    return new Response("ok");
  };
  const receiver = stack.use(Bun.serve({ hostname: "127.0.0.1", port: 0, fetch })).url.origin;

  const jobs = createJobs({ broker });
  stack.defer(() => jobs.close());
  const queues = Array.from({ length: workload.queues }, (_, index) => queue(`slots${slots}-${index}`));
  const sizes = oneToFive(seededRandom(SEED));
  for (const one of queues) {
    const backlog = Array.from({ length: BACKLOG }, (_, n) => ({
      body: workload.calls(sizes.next().value).map((path) => `${receiver}/${one.name}/${n}/${path}`),
    }));
    await jobs.enqueueMany(one, backlog);
  }

  const workerd = await Workerd.start({
    entry: join(import.meta.dir, "repeats_worker.ts"),
    bindings: { ...env, SLOTS: String(slots), QUEUES: queues.map(({ name }) => name).join() },
    flags: ["nodejs_compat"],
    rules: { requests: 50, connections: 6, frozenClock: true, steadyClock: true },
  });
  stack.defer(() => workerd.stop());
  let refused = 0;
  for (let cron = 0; cron < CRONS; cron++) {
    if (cron > 0 && cron % CRONS_PER_ISOLATE === 0) await workerd.restart();
    expect(await workerd.scheduled()).toBe("ok");
    for (const record of await workerd.records()) refused += record.refused;
  }

  let ended = 0;
  for (const one of queues) {
    const { ready, delayed, running, failed } = await jobs.counts(one);
    ended += BACKLOG - ready - delayed - running - failed;
  }
  const mailed = new Set(mails).size;
  // A job that has sent its mail and has not ended is going to send it again.
  return { slots, ended, repeated: mails.length - mailed, yetToRepeat: mailed - ended, refused };
}

describe.each(Object.keys(BROKERS))(`${CRONS} free crons on %s`, (name) => {
  const test = sharedTest(name, Object.keys(BROKERS));
  test.each(WORKLOADS)(
    "finish the jobs that they start, with any number of slots: $name",
    async (workload) => {
      await using server = await BROKERS[name]();
      const rows = await Promise.all(SLOTS.map((slots) => runCrons(server, workload, slots)));
      console.log(`${name}, ${workload.name}, ${CRONS} crons, SEED=${SEED}\n${Bun.inspect.table(rows)}`);

      expect(rows[0].ended).toBeGreaterThanOrEqual(8 * CRONS);
      expect({
        overBudget: rows.filter(({ refused }) => refused > 0),
        lostMails: rows.filter(({ yetToRepeat }) => yetToRepeat < 0),
        repeating: rows.filter(({ ended, repeated, yetToRepeat }) => repeated + yetToRepeat > ended / 100),
        slower: rows.filter(({ ended }) => ended <= 0.9 * rows[0].ended),
      }).toEqual({ overBudget: [], lostMails: [], repeating: [], slower: [] });
    },
    600_000,
  );
});
