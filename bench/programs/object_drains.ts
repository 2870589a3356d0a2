/**
 * Measures the object of `EDDY_DRAINS` beside a plain cron, in workerd with the free plan's rules, four slots
 * and a broker that is 10 ms away: `bun bench/programs/object_drains.ts [BROKERS] [RUNNERS]`.
 *
 * @module
 */
import { BROKERS, deploy } from "../../tests/hosts/workers/drains_app.ts";
import { quantile } from "../support/figures.ts";
import { startLink } from "../support/link.ts";

type Kind = "Redis" | "NATS";

const RUNNERS: Readonly<Record<string, Record<string, string>>> = {
  EDDY_DRAINS: { EDDY_DRAINS: "EddyQueue" },
  cron: {},
};
/** 23 jobs a minute are a million a month. */
const PER_MINUTE = 23;
const BACKLOG = 1_000;
const FETCH_MS = 50;

async function measure(kind: Kind, runner: string): Promise<Record<string, number>> {
  await using broker = await BROKERS[kind]();
  await using stack = new AsyncDisposableStack();
  const url = new URL(broker.env.EDDY_BROKER);
  url.port = String(stack.adopt(await startLink(Number(url.port), 5), (link) => link.stop()).port);
  const arrivedAt = new Map<string, number>();
  const onEffect = (name: string): Promise<void> => {
    arrivedAt.set(name, performance.now());
    return Bun.sleep(FETCH_MS);
  };
  await using app = await deploy(
    { env: { ...broker.env, EDDY_BROKER: url.href } },
    { vars: { ONE_QUEUE: "1" }, objects: { ...RUNNERS[runner] }, onEffect },
  );
  const isCron = runner === "cron";
  const figures: Record<string, number> = {};

  const count = async (what: string, per: number, work: () => Promise<unknown>): Promise<void> => {
    await Promise.all([app.call("rows"), app.workerd.records()]);
    await work();
    const events = (await app.workerd.records()).filter(({ kind }) => !["fetch", "scheduled"].includes(kind));
    figures[`${what}: object requests`] = events.length / per;
    figures[`${what}: rows`] = (await app.call<number>("rows")) / per;
  };
  /** Enqueues lone jobs for a minute. The time of a start includes the enqueue. */
  const minute = async (what: string): Promise<void> => {
    const sentAt: number[] = [];
    for (let n = 0; n < PER_MINUTE; n++) {
      sentAt.push(performance.now());
      await Promise.all([app.call("enqueue", "mails", { name: what + n }), Bun.sleep(60_000 / PER_MINUTE)]);
    }
    if (isCron) await app.workerd.scheduled();
    await app.saw(...sentAt.map((_, n) => what + n));
    const times = sentAt.map((at, n) => (arrivedAt.get(what + n) as number) - at);
    figures[`start ${what}: median ms`] = quantile(times, 0.5);
    figures[`start ${what}: longest ms`] = Math.max(...times);
  };

  await app.call("enqueue", "mails", { name: "first" });
  await app.workerd.scheduled();
  await Bun.sleep(3_000);
  await count("a lone job", PER_MINUTE, () => minute("alone"));
  if (!isCron) {
    const end = app.hold("long");
    await app.call("enqueue", "mails", { name: "long" });
    await minute("beside");
    end();
  }

  const names = Array.from({ length: BACKLOG }, (_, n) => `backlog${n}`);
  const [startedAt, before] = [performance.now(), app.effects.size];
  await count("backlog", 1, async () => {
    await app.call(
      "enqueueMany",
      "mails",
      names.map((name) => ({ body: { name } })),
    );
    await (isCron ? app.workerd.scheduled() : app.saw(...names));
    const minutes = isCron ? 1 : (performance.now() - startedAt) / 60_000;
    figures["backlog: jobs a minute"] = (app.effects.size - before) / minutes;
  });
  return { ...figures, "repeated effects": app.repeated().length };
}

const [kinds = "Redis,NATS", runners = Object.keys(RUNNERS).join()] = process.argv.slice(2);
for (const kind of kinds.split(",") as Kind[]) {
  const rows: Record<string, Record<string, number>> = {};
  for (const runner of runners.split(",")) {
    for (const [name, value] of Object.entries(await measure(kind, runner)))
      rows[name] = { ...rows[name], [`${kind}, ${runner}`]: Number(value.toFixed(1)) };
  }
  console.table(rows);
}
