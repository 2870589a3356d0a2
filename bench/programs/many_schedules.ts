/**
 * Counts the occurrences that schedules of 20 s with `overlap: "skip"` miss, in the object of `EDDY_DRAINS`
 * on the paid plan, 20 ms from the broker: `bun bench/programs/many_schedules.ts [BROKERS] [SCHEDULES]
 * [OCCURRENCES]`. Each job makes one quick `fetch`, in one of four slots.
 *
 * @module
 */
import { createJobs, every, queue, schedules } from "../../runtimes/app/mod.ts";
import { BROKERS, deploy } from "../../tests/hosts/workers/drains_app.ts";
import { quantile } from "../support/figures.ts";
import { startLink } from "../support/link.ts";

type Kind = "Redis" | "NATS";

const INTERVAL_MS = 20_000;
/** The time to set the schedules. */
const LEAD_MS = 15_000;

async function measure(kind: Kind, count: number, occurrences: number): Promise<Record<string, number>> {
  await using broker = await BROKERS[kind]();
  await using stack = new AsyncDisposableStack();
  const url = new URL(broker.env.EDDY_BROKER);
  url.port = String(stack.adopt(await startLink(Number(url.port), 10), (link) => link.stop()).port);
  const arrivals: number[] = [];
  await using app = await deploy(
    { env: { ...broker.env, EDDY_BROKER: url.href } },
    {
      vars: { APP: JSON.stringify({ plan: "paid" }) },
      rules: { requests: 10_000 },
      onEffect: (name) => name.startsWith("s") && arrivals.push(Date.now()),
    },
  );
  const names = Array.from({ length: count }, (_, n) => `s${n}`);
  const start = Date.now() + LEAD_MS;
  const end = start + occurrences * INTERVAL_MS;
  const mails = queue("mails");
  const jobs = createJobs({ broker: broker.broker, schedules: schedules() });
  const options = { overlap: "skip", start: new Date(start), end: new Date(end - 1) } as const;
  await Promise.all(names.map((name) => jobs.schedules.set(every(name, "20s", mails, { name }, options))));
  await jobs.close();
  await app.workerd.scheduled();
  if (Date.now() > start) throw new Error("The schedules were set too late. Try again on a calmer machine");
  while (Date.now() < end && arrivals.length < count * occurrences) await Bun.sleep(100);
  const lateMs = arrivals.map((at, n) => at - start - Math.floor(n / count) * INTERVAL_MS);
  return {
    due: count * occurrences,
    missed: names.reduce((sum, name) => sum + Math.max(0, occurrences - (app.effects.get(name) ?? 0)), 0),
    twice: names.filter((name) => app.effects.get(name) > occurrences).length,
    "median ms late": quantile(lateMs, 0.5),
    "most ms late": Math.max(...lateMs),
  };
}

const [kinds = "Redis,NATS", count = "300", occurrences = "4"] = process.argv.slice(2);
const rows: Record<string, Record<string, number>> = {};
for (const kind of kinds.split(",") as Kind[])
  rows[kind] = await measure(kind, Number(count), Number(occurrences));
console.table(rows);
