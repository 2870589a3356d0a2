/**
 * Runs workflows and jobs with follow-ups on a NATS cluster of three, while leaders and workers are killed.
 *
 * @module
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { job } from "../../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../../adapters/nats/mod.ts";
import type { BrokerQueue } from "../../../../src/broker.ts";
import { NatsCluster } from "../../../support/nats_cluster.ts";
import { wholeLines } from "../../../support/shared_file.ts";
import { check, type Findings, range } from "./ledger.ts";

const WORKERS = 3;
const WORKER_KILL_MS = 3_000;
/** The run ends when no job has finished for this long. */
const STALLED_MS = 120_000;
const SETTINGS = { leaseMs: 10_000, requestTimeoutMs: 30_000, dedupeWindowMs: 600_000 };
/** The streams and the consumer whose leaders are killed, in turn. */
const VICTIMS: readonly [stream: string, consumer?: string][] = [
  ["EDDY_STATE_orders"],
  ["EDDY_JOBS_orders"],
  ["EDDY_JOBS_orders", "eddy_normal"],
  ["EDDY_JOBS_ends"],
  ["EDDY_STATE_ends"],
  ["EDDY_STATE_ticks"],
  ["EDDY_JOBS_mails"],
  ["EDDY_STATE_mails"],
];

export interface ClusterChaos {
  readonly jobs: number;
  /** They are spread evenly over the jobs. */
  readonly leaderKills: number;
}

export interface ClusterReport extends Findings {
  readonly workerKills: number;
  readonly problems: readonly string[];
}

export async function runClusterChaos({ jobs, leaderKills }: ClusterChaos): Promise<ClusterReport> {
  const folder = mkdtempSync(join(tmpdir(), "eddy-cluster-"));
  const path = join(folder, "ledger");
  const read = (): string => `${wholeLines(path).join("\n")}\n`;
  const cluster = await NatsCluster.start();
  const broker = new NatsBroker({ url: cluster.urls, replicas: 3 });
  const command = [process.execPath, join(import.meta.dir, "worker_main.ts"), path, ...cluster.urls];
  const spawn = () => Bun.spawn(command, { stdin: "pipe", stderr: "ignore" });
  const workers = range(WORKERS).map(spawn);
  let workerKills = 0;
  let isKilling = false;
  const keeper = setInterval(() => {
    if (isKilling) {
      workers.shift()?.kill("SIGKILL");
      workers.push(spawn());
      workerKills += 1;
    }
    // A worker exits if the cluster has no leader when it starts.
    for (const [at, worker] of workers.entries()) if (worker.exitCode !== null) workers[at] = spawn();
  }, WORKER_KILL_MS);
  try {
    const orders = broker.queue("orders", SETTINGS);
    await orders.open();
    await enqueue(orders, [0]);
    // All streams exist after that.
    await untilZero(() => ["\nafter 0", "\ntick "].filter((line) => !read().includes(line)).length);
    isKilling = true;
    const share = Math.ceil(jobs / leaderKills);
    for (const round of range(leaderKills)) {
      const [stream, consumer] = VICTIMS[round % VICTIMS.length] as (typeof VICTIMS)[number];
      const leader = await cluster.leaderOf(stream, consumer);
      const numbers = range(jobs).slice(Math.max(1, round * share), (round + 1) * share);
      await enqueue(orders, numbers);
      const underWay = `\nsaved ${numbers[Math.floor(numbers.length / 3)]}/`;
      await untilZero(() => (read().includes(underWay) ? 0 : 1), 100);
      await leader.kill();
      await Bun.sleep(round % 2 === 0 ? 8_000 : 1_000);
      await leader.restart();
      for (const [name] of VICTIMS) await cluster.settled(name);
    }
    isKilling = false;
    const until = Date.now();
    // The jobs of the last victims come again after their leases.
    await Bun.sleep(SETTINGS.leaseMs);
    await untilZero(() => {
      const { lost, missedTimes } = check(read(), jobs, until);
      return lost.length + missedTimes.length;
    });
    const findings = check(read(), jobs, until);
    const problems = Object.entries(findings).flatMap(([name, list]) =>
      Array.isArray(list) && list.length > 0
        ? `${name}: ${list.length}, such as ${list.slice(0, 5)}. See ${path}`
        : [],
    );
    if (problems.length === 0) rmSync(folder, { recursive: true });
    return { ...findings, workerKills, problems };
  } finally {
    clearInterval(keeper);
    for (const worker of workers) worker.kill("SIGKILL");
    await broker.close();
    await cluster.stop();
  }
}

async function enqueue(orders: BrokerQueue, numbers: readonly number[]): Promise<void> {
  for (let at = 0; at < numbers.length; at += 500) {
    const jobs = numbers.slice(at, at + 500).map((n) => job(String(n)));
    await untilZero(() =>
      orders.enqueue(`from-${numbers[at]}`, jobs).then(
        () => 0,
        () => 1,
      ),
    );
  }
}

/** Gives up if the number stays the same for too long. The final check then reports what is missing. */
async function untilZero(count: () => number | Promise<number>, everyMs = 1_000): Promise<void> {
  for (
    let last = Infinity, changedAt = Date.now();
    Date.now() - changedAt < STALLED_MS;
    await Bun.sleep(everyMs)
  ) {
    const now = await count();
    if (now === 0) return;
    if (now !== last) [last, changedAt] = [now, Date.now()];
  }
}
