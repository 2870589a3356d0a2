/**
 * Measures a backlog of slow calls in objects of its own, while another queue gets two mails a second. It runs in
 * workerd with Cloudflare's limits, and the broker is 10 ms away.
 *
 * `bun bench/programs/own_objects.ts [Redis NATS] [0 10 50 250] [--free]`. The numbers are those of the objects.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { busyShare, mostAtOnce, uneven, waitsMs } from "../../tests/hosts/busy/call_figures.ts";
import { BROKERS, deploy, type Setup } from "../../tests/hosts/busy/deploy.ts";
import { until } from "../../tests/support/until.ts";
import { ownWorkerds } from "../../tests/support/workerd_process.ts";
import { choose } from "../support/choices.ts";
import { median } from "../support/figures.ts";
import { serverCpuMs } from "../support/server_cpu.ts";
import { printColumns } from "../support/table.ts";

/** By the number of objects. `ms` is the average time of a call. */
const CASES = {
  0: { slots: 50, ms: 2_000, jobs: 55 },
  10: { slots: 50, ms: 2_000, jobs: 550 },
  50: { slots: 250, ms: 10_000, jobs: 1_500 },
  250: { slots: 1_250, ms: 10_000, jobs: 7_500 },
};
const MAIL_EVERY_MS = 500;
const MAX_MAILS = 300;

async function measure(setup: Setup, objects: keyof typeof CASES): Promise<Record<string, number>> {
  const { slots, ms, jobs } = CASES[objects];
  const options = objects > 0 ? { objects: { summaries: objects } } : {};
  const queues = {
    summaries: { concurrency: slots, timeout: "30s" },
    mails: { concurrency: 5, timeout: "5s" },
  };
  await using app = await deploy("queues_worker.ts", { ...setup, options }, { queues });
  const { callsOf, repeated } = app.service;

  await app.enqueue("summaries", jobs, (name) => ({ name, ms: ms * uneven(name, 0.5, 1.5) }));
  const dueAt = Date.now();
  const cpuMs = await serverCpuMs(ownWorkerds()[0] as number, async () => {
    for (let name = 0; callsOf("summaries").length < jobs && name < MAX_MAILS; name++)
      await Promise.all([app.enqueue("mails", 1, () => ({ name, ms: 20 })), Bun.sleep(MAIL_EVERY_MS)]);
  });
  const cpuShare = cpuMs / (Date.now() - dueAt);
  await until("all jobs are done", async () => {
    await Bun.sleep(500);
    return (await app.left("summaries")) + (await app.left("mails")) === 0;
  });

  // The backlog lasts from the end of its enqueue until its last job starts.
  const calls = callsOf("summaries").map((call) => ({ ...call, dueAt }));
  const backlogMs = Math.max(...waitsMs(calls));
  const secondHalf = calls.map((call) => ({ ...call, dueAt: dueAt + backlogMs / 2 }));
  const startedLate = waitsMs(secondHalf).filter((waitedMs) => waitedMs > 0).length;
  const failures = await app.failures();
  for (const failure of new Set(failures)) console.error(failure);
  return {
    slots,
    "a call takes, s": ms / 1e3,
    "calls at once": mostAtOnce(calls),
    "busy slots, %": 100 * busyShare(calls, slots),
    "busy slots in the second half, %": 100 * busyShare(secondHalf, slots),
    "jobs a minute in the second half": (60_000 * startedLate) / (backlogMs / 2),
    "a mail's start: median, ms": median(waitsMs(callsOf("mails"))),
    "a mail's start: longest, ms": Math.max(...waitsMs(callsOf("mails"))),
    "repeated effects": repeated(),
    failures: failures.length,
    "workerd's CPU time, % of a core": 100 * cpuShare,
  };
}

const { values, positionals } = parseArgs({ options: { free: { type: "boolean" } }, allowPositionals: true });
const [brokers, counts] = choose(positionals, BROKERS, Object.keys(CASES));
for (const broker of brokers) {
  const setup: Setup = { broker, runner: values.free ? "free" : "paid" };
  const columns: [string, Record<string, number>][] = [];
  for (const count of counts)
    columns.push([`${broker}, ${count} objects`, await measure(setup, Number(count) as keyof typeof CASES)]);
  printColumns(columns);
}
