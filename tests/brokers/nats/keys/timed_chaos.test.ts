// needs: nats, release
/** With killed workers, restarts and elections, no id comes free early, and no key exceeds its rate. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import { queue } from "../../../../runtimes/app/mod.ts";
import { eventually } from "../../../support/eventually.ts";
import { Operator } from "../../../support/nats_tap.ts";
import { until } from "../../../support/until.ts";
import { diceOf } from "../programs/dice.ts";
import { appOn, insist, untilEmpty } from "./apps.ts";
import { notesFile, SETUPS, spawnWorker, startServers, stepDown } from "./fleet.ts";
import { ROUNDING_MS, rateFaults } from "./rate_judge.ts";

setDefaultTimeout(600_000);

const SEED = Number(process.env.SEED ?? Date.now() % 1e6);
const WINDOW_MS = 2_000;
/** The period is much longer than a claim, even on a busy machine. Otherwise the judge could prove nothing. */
const QUICK = { jobs: 1, per: 4_000 };
const HOURLY = { jobs: 1, per: 3_600_000 };

const QUEUES = {
  shortWindow: { dedupeWindow: WINDOW_MS },
  longWindow: { dedupeWindow: 3_600_000 },
  quick: { rate: QUICK, limits: { perKey: { rate: QUICK } } },
  ordered: { rate: QUICK, limits: { perKey: { rate: QUICK, ordered: true } } },
  hourly: { rate: HOURLY, limits: { perKey: { rate: HOURLY } } },
  limitKey: { rate: HOURLY },
};
/** Some jobs run or wait for longer than the short window. */
const FATES = [
  {},
  { isDead: true },
  { takesMs: 1.5 * WINDOW_MS },
  { retryMs: 2 * WINDOW_MS },
  { retryMs: 0 },
];

/** Describes the jobs of one id that were accepted before the window of an earlier one had passed. */
function idFaults(jobs, windowMs) {
  const sorted = jobs
    .map((job) => ({ ...job, storedBy: Math.min(job.acceptedAt ?? Infinity, job.starts[0].at) }))
    .sort((a, b) => a.storedBy - b.storedBy);
  return sorted.slice(1).flatMap((job, at) => {
    const afterMs = job.storedBy - (sorted[at].end?.at ?? Infinity);
    if (afterMs + ROUNDING_MS >= windowMs) return [];
    return `${job.id} was free ${afterMs} ms after its end: ${JSON.stringify([sorted[at], job])}`;
  });
}

function startsOf({ key, body, sentAt, starts }) {
  return starts.map(({ attempt, pid, claimedAt, at }) => ({
    name: `${key}/${body.serial} (attempt ${attempt}, process ${pid})`,
    from: Math.max(sentAt, claimedAt),
    to: at,
  }));
}

function faultsOf(started) {
  return [...Map.groupBy(started, ({ name, id, key }) => `${name} ${id ?? key}`).values()].flatMap((jobs) => {
    const [{ name }] = jobs;
    const { rate, dedupeWindow } = QUEUES[name];
    const faults = rate ? rateFaults(jobs.flatMap(startsOf), rate) : idFaults(jobs, dedupeWindow);
    return faults.map((text) => `${name}: ${text}`);
  });
}

test.each([...SETUPS])("nats-server %s with %d nodes", async (version, nodes) => {
  await using stack = new AsyncDisposableStack();
  const { below, pick, some } = diceOf(SEED);
  const { servers, broker } = await startServers(stack, version, nodes);
  const { file, notes } = notesFile(stack);
  const spawn = (at) =>
    spawnWorker(stack, "timed_worker.ts", { file, broker, queues: QUEUES, isDrain: at === 2 });
  const workers = [spawn(0)];
  await until("the queues are open", () => notes().length > 0);
  workers.push(spawn(1), spawn(2));
  const producer = stack.adopt(appOn(new NatsBroker({ ...broker, onWarning() {} })), (app) => app.close());
  const sent = [];
  const did = { rounds: 0, kills: 0, restarts: 0, elections: 0 };

  /** A failed call may have stored its jobs, so each try has jobs of its own. */
  const enqueue = (name, wanted) =>
    insist(async () => {
      const jobs = wanted.map((one, at) => ({ ...one, body: { ...one.body, serial: sent.length + at } }));
      sent.push(...jobs.map((job) => ({ ...job, name, sentAt: Date.now() })));
      const results = await producer.enqueueMany(
        queue(name, { dedupeWindow: QUEUES[name].dedupeWindow }),
        jobs,
      );
      for (const [at, { duplicate }] of results.entries())
        if (!duplicate) sent[jobs[at].body.serial].acceptedAt = Date.now();
    });

  /** Returns the sent jobs, each with its starts and its first end. */
  function history() {
    const noted = Map.groupBy(notes(), ({ kind, serial }) => `${kind} ${serial}`);
    return sent.map((job, at) => ({
      ...job,
      starts: noted.get(`start ${at}`),
      end: noted.get(`end ${at}`)?.[0],
    }));
  }

  async function produce() {
    const round = did.rounds++;
    const withId = (count) => ({
      id: `id-${below(count)}`,
      body: pick(...FATES),
      ...pick({}, {}, { key: "a" }, { delay: 300 }),
    });
    // One key is new, and the other may have been idle since before a restart.
    const hourly = [{ key: `k${round}` }, { key: `k${below(round + 1)}` }];
    await insist(() => producer.limitKey(queue("limitKey"), `k${round}`, { rate: HOURLY }));
    await Promise.all([
      enqueue(
        "shortWindow",
        some(8, 8, () => withId(16)),
      ),
      enqueue(
        "longWindow",
        some(6, 6, () => withId(round + 4)),
      ),
      enqueue(
        "quick",
        some(2, 3, () => ({ key: `k${round}` })),
      ),
      enqueue(
        "ordered",
        some(1, 3, () => ({ key: `k${round % 20}` })),
      ),
      enqueue("hourly", hourly),
      enqueue("limitKey", hourly),
    ]);
  }

  function kill() {
    const at = did.kills++ % workers.length;
    workers[at].kill("SIGKILL");
    workers[at] = spawn(at);
  }

  async function restart() {
    const server = pick(...servers);
    if (did.restarts++ % 2 === 0) await server.shutDown();
    await server.restart();
  }

  async function elect() {
    const operator = await Operator.connect(pick(...servers).url);
    if (await stepDown(operator, pick(...Object.keys(QUEUES)), below(3))) did.elections += 1;
    await operator.close();
  }

  // The faults keep step with the jobs, so a busy machine gets no more of them.
  const sometime = (act) => Bun.sleep(below(150)).then(act);
  for (let round = 1; round <= 60; round += 1) {
    const ofServers = round % 10 === 0 ? restart : nodes > 1 && elect;
    const acts = [produce, round % 3 === 0 && kill, ofServers].filter(Boolean);
    await Promise.all([...acts.map(sometime), Bun.sleep(400)]);
  }

  await eventually(
    () =>
      history().filter(
        ({ name, acceptedAt, starts, end }) => QUEUES[name].rate !== HOURLY && (acceptedAt || starts) && !end,
      ),
    (missing) => missing.length === 0,
  );
  for (const name of ["shortWindow", "longWindow"]) await untilEmpty(producer, name);
  const started = history().filter(({ starts }) => starts);
  console.log(
    `nats-server ${version}, ${nodes} nodes:`,
    JSON.stringify({ ...did, sent: sent.length, started: started.length }),
  );
  expect(faultsOf(started), `SEED=${SEED}`).toEqual([]);
  expect(new Set(started.map(({ name }) => name))).toEqual(new Set(Object.keys(QUEUES)));
  expect(did.elections > 0).toBe(nodes > 1);

  for (const id of new Set(sent.flatMap(({ name, id }) => (name === "shortWindow" ? id : []))))
    await until(`${id} is free again`, () =>
      enqueue("shortWindow", [{ id }]).then(() => "acceptedAt" in sent.at(-1)),
    );
});
