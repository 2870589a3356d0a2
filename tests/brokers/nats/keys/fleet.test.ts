// needs: nats, history
/** Order and limits among several processes: in calm, and with kills, freezes and changes of leaders. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { farAway } from "../../../hosts/busy/distance.ts";
import { eventually } from "../../../support/eventually.ts";
import type { NatsVersion } from "../../../support/nats_server.ts";
import { sized } from "../../../support/sized.ts";
import { until } from "../../../support/until.ts";
import { PREVIOUS_RELEASE, ROOT, unpack } from "../../../upgrades/stored/releases.ts";
import { insist, untilEmpty } from "./apps.ts";
import { notesFile, SETUPS, spawnWorker, startServers, stepDown } from "./fleet.ts";
import { judge, LIMITS, type WorkerNote } from "./judge.ts";

setDefaultTimeout(600_000);

const QUEUES = Object.entries({ ...LIMITS, runs: LIMITS.ordered });
const PRIORITIES = ["normal", "high", "low"] as const;
const SEED = Number(process.env.SEED ?? sized(1, Date.now() % 1e6));

type Note = { queue: string } & (WorkerNote | { kind: "effect"; number: number } | { kind: "up" });

async function startFleet(
  stack: AsyncDisposableStack,
  version: NatsVersion,
  replicas: number,
  lease: number,
  isMixed = false,
) {
  const { broker, operator, connect } = await startServers(stack, version, replicas);
  const { file, notes } = notesFile<Note>(stack);
  const older = isMixed ? stack.use(unpack(PREVIOUS_RELEASE)).root : ROOT;
  const url = isMixed ? await Promise.all(broker.url.map((one) => farAway(one, stack, 6))) : broker.url;
  /** The second worker may be of the last release. The third one drains. */
  const spawn = (at: number) => {
    const root = at === 1 ? older : ROOT;
    return spawnWorker(stack, "fleet_worker.ts", {
      root,
      file,
      broker: { ...broker, url },
      lease,
      isDrain: at === 2,
    });
  };
  const workers = [spawn(0)];
  await until("the queues are open", () => notes().length > 0);
  workers.push(spawn(1), spawn(2));
  await until("all workers are up", () => notes().length === workers.length);
  const producer = connect();
  let count = 0;
  return {
    workers,
    spawn,
    operator,
    /** Gives each queue more jobs, for four keys in turn. */
    async enqueue(jobsPerKey = 1) {
      const jobs = [..."abcd".repeat(jobsPerKey)].map((key) => {
        const body = count++;
        return { body, key, id: `job-${body}`, priority: PRIORITIES[body % 3]! };
      });
      await Promise.all(QUEUES.map(([name]) => insist(() => producer.enqueueMany(queue(name), jobs))));
    },
    /** Waits for all jobs, and checks the rules. */
    async finish() {
      const effects = () =>
        notes().flatMap((one) => (one.kind === "effect" ? `${one.queue} ${one.number}` : []));
      const all = new Set(
        QUEUES.flatMap(([name]) => Array.from({ length: count }, (_, at) => `${name} ${at}`)),
      );
      for (const [name] of QUEUES) expect(await untilEmpty(producer, name)).toMatchObject({ failed: 0 });
      await eventually(
        () => [...all.difference(new Set(effects()))],
        (missing) => missing.length === 0,
      );
      for (const [name, limits] of QUEUES) {
        const own = notes().filter(({ queue }) => queue === name);
        const { faults, judged } = judge(own as WorkerNote[], limits);
        // A seed does not repeat the timing, so keep the evidence.
        if (faults.length > 0) console.log(JSON.stringify(own));
        expect(faults, `${name}, SEED=${SEED}`).toEqual([]);
        expect(judged).toBeGreaterThan(count / 2);
      }
      return { jobs: all.size, repeated: effects().length - all.size };
    },
  };
}

describe.each([...sized([SETUPS[0]], SETUPS)])("calm, nats-server %s with %d nodes", (version, nodes) => {
  test("workers and drains repeat no effect", async () => {
    await using stack = new AsyncDisposableStack();
    const fleet = await startFleet(stack, version, nodes, 60_000);
    for (let round = 0; round < sized(1, 3); round += 1) await fleet.enqueue(8);
    expect(await fleet.finish()).toEqual({ jobs: sized(160, 480), repeated: 0 });
  });

  test("50 enqueues with unique from five connections run once", async () => {
    await using stack = new AsyncDisposableStack();
    const { connect } = await startServers(stack, version, nodes);
    const ran: string[] = [];
    const syncs = queue<number>("syncs").handle((job) => ran.push(job.id), { concurrency: 10 });
    const apps = Array.from({ length: 5 }, () => connect(syncs));
    const ids: string[] = [];
    for (let round = 0; round < sized(2, 6); round += 1) {
      for (const unique of ["untilStarted", "latest"] as const) {
        const options = { id: `${unique}-${round}`, unique, ...(round % 2 === 1 && { key: "a" }) };
        const results = await Promise.all(
          Array.from({ length: 50 }, (_, at) => apps[at % 5]!.enqueue(syncs, at, options)),
        );
        expect(results.filter(({ duplicate }) => !duplicate).length).toBe(unique === "latest" ? 50 : 1);
        ids.push(options.id);
      }
    }
    await apps[0]!.start();
    await until("all ids have run", () => new Set(ran).size === ids.length);
    await untilEmpty(apps[0]!, "syncs");
    expect(ran.sort()).toEqual(ids.sort());
  });
});

const MIXED = "from afar and beside the previous release";
const FLEETS = sized([SETUPS[1]], SETUPS).flatMap((one) => [
  [...one, "nearby"],
  [...one, MIXED],
]);

test.each(FLEETS)("chaos, nats-server %s with %d nodes, %s", async (version, nodes, kind) => {
  await using stack = new AsyncDisposableStack();
  const lease = 2_000;
  const { workers, spawn, operator, enqueue, finish } = await startFleet(
    stack,
    version,
    nodes,
    lease,
    kind === MIXED,
  );
  // Only a backlog has a stock.
  if (kind === MIXED) await enqueue(10);
  let draws = 0;
  const below = (limit: number) => Number(Bun.hash(`${SEED} ${draws++}`) % BigInt(limit));
  const did = { kills: 0, freezes: 0, elections: 0 };
  let isOver = false;
  const repeat = async (pauseMs: number, act: () => Promise<unknown>) => {
    while (!isOver) await Bun.sleep(below(2 * pauseMs)).then(act);
  };
  const disturbing = workers.map((_, at) =>
    repeat(1_500, async () => {
      const isKill = did.kills < did.freezes;
      did[isKill ? "kills" : "freezes"] += 1;
      workers[at]!.kill(isKill ? "SIGKILL" : "SIGSTOP");
      if (isKill) workers[at] = spawn(at);
      else await Bun.sleep(lease * 0.8 + below(lease / 2)).then(() => workers[at]!.kill("SIGCONT"));
    }),
  );
  const elect = async () => {
    const [name] = QUEUES[below(QUEUES.length)]!;
    if (await stepDown(operator, name, below(3))) did.elections += 1;
  };
  if (nodes > 1) disturbing.push(repeat(500, elect));
  try {
    while (did.kills < sized(2, 15)) await Promise.all([enqueue(), Bun.sleep(500)]);
  } finally {
    isOver = true;
    await Promise.all(disturbing);
  }
  console.log(`nats-server ${version}, ${nodes} nodes:`, JSON.stringify({ ...did, ...(await finish()) }));
  expect(did.elections > 0).toBe(nodes > 1);
});
