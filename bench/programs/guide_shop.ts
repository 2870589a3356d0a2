/**
 * Counts the table of docs/reference/costs.md with the guide's app: `bun bench/programs/guide_shop.ts`.
 * Arguments such as `redis-cron` choose its columns. Each takes about 15 minutes, most of them idle.
 *
 * @module
 */
import { commandWith } from "../../tests/package/guide/files.ts";
import { until } from "../../tests/support/until.ts";
import { BATCH, deploy, SETUPS, type Setup, TICK_MS } from "../cost/shop_setups.ts";
import { quantile } from "../support/figures.ts";

const SAMPLES: number = 5;
/** 23 jobs a minute are a million a month. */
const PER_MINUTE: number = 23;
const IDLE: string = "an idle minute";
const STATEMENTS: number = 1_200;
/** Long enough for a drain to end, so that no two jobs share one. */
const PAUSE_MS: number = 60_000 / PER_MINUTE;

const table: Record<string, Record<string, number>> = {};
const nameOf = ({ broker, runner }: Setup): string => `${broker}-${runner}`;

async function measure(setup: Setup): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const shop = await deploy(setup, stack);
  const get = (path: string): Promise<string> => shop.run(`curl -f localhost:8787/${path}`);
  const expected: Record<string, number> = {};

  /** Lets the waiting jobs run, which call `path` this often. A repeated call would falsify the count. */
  async function finish(path: string, calls: number = 1): Promise<void> {
    const total = (expected[path] ?? 0) + calls;
    expected[path] = total;
    const seen = (): number => shop.calls(path).length;
    do {
      const next = Math.min(total, seen() + 1);
      await until(`${nameOf(setup)} calls ${path}`, async () => {
        if (setup.runner === "cron") await shop.cron();
        return seen() >= next;
      });
    } while (seen() < total);
    await Bun.sleep(PAUSE_MS);
    if (seen() > total) throw new Error(`${nameOf(setup)} has repeated a call of ${path}`);
  }

  async function count(what: string, rounds: number, size: number, work: () => Promise<void>): Promise<void> {
    const counts: number[] = [];
    for (let round = 0; round < rounds; round++) {
      const before = await shop.used();
      await work();
      counts.push(((await shop.used()) - before) / size);
    }
    const mean = counts.reduce((sum, one) => sum + one) / rounds;
    // A worker's idle polls fall into some rounds, and the median leaves them out.
    const each = Number(
      (setup.runner === "worker" && what !== IDLE ? quantile(counts, 0.5) : mean).toFixed(2),
    );
    table[what] = { ...table[what], [nameOf(setup)]: each };
    console.error(`${nameOf(setup)}, ${what}: ${each}`);
  }

  const mail = (): Promise<void> => shop.run(commandWith("8787/mails")).then(() => finish("/mail"));
  const batch = (): Promise<void> => get("batch").then(() => finish("/mail", BATCH));
  const webhook = (): Promise<void> => shop.run(commandWith("/events")).then(() => finish("/webhook/acme"));

  async function order(): Promise<void> {
    const id = crypto.randomUUID();
    await shop.run(commandWith("/orders/1001 -d").replace("1001", id));
    await finish("/ship");
    await shop.run(commandWith("/delivered").replace("1001", id));
    await finish("/ship", 0);
    await get(`skip-sleep/${id}`);
    await finish("/mail");
  }

  async function summary(): Promise<void> {
    const { id } = JSON.parse(await shop.run(commandWith("/summaries"))) as { id: string };
    for (let poll = 0; poll < 3; poll++) await Bun.sleep(PAUSE_MS).then(() => get(`status/${id}`));
    await finish("/summarize");
    await get(`status/${id}`);
  }

  const nextTick = (): Promise<void> => Bun.sleep(TICK_MS - (Date.now() % TICK_MS) + 100);
  const occurrence = (): Promise<void> => nextTick().then(() => finish("/mail"));

  // A queue's first use costs more, and a free cron opens only some of the queues.
  for (let n = 0; n < SAMPLES; n++) await shop.cron();
  await shop.run(commandWith("/trials"));
  for (const work of [summary, webhook, batch, mail]) await work();

  // After its last job, a queue polls by itself before it joins the shared check.
  if (setup.runner === "worker") await Bun.sleep(60_000);
  await count(IDLE, SAMPLES, 1, async () => {
    await Bun.sleep(60_000 - PAUSE_MS);
    await Promise.all([shop.cron(), Bun.sleep(PAUSE_MS)]);
  });
  await count("a mail that comes alone", SAMPLES, 1, mail);
  await count("a mail, at 23 a minute", 1, PER_MINUTE, async () => {
    for (let n = 0; n < PER_MINUTE; n++)
      await Promise.all([shop.run(commandWith("8787/mails")), Bun.sleep(PAUSE_MS)]);
    await finish("/mail", PER_MINUTE);
  });
  await count("a mail, enqueued 16 at a time", SAMPLES, BATCH, batch);
  await count("a webhook, with a key", SAMPLES, 1, webhook);
  await count("a summary, with four polls of its status", SAMPLES, 1, summary);
  await order();
  await count("an order, with its mail", SAMPLES, 1, order);
  await count("one of 1,200 monthly statements", 1, STATEMENTS, () =>
    get("bill").then(() => finish("/statement", STATEMENTS)),
  );
  await nextTick();
  await get("schedule");
  await occurrence();
  await count("a mail of a schedule", SAMPLES, 1, occurrence);
}

const names: readonly string[] = process.argv.slice(2);
for (const setup of SETUPS) if (names.length === 0 || names.includes(nameOf(setup))) await measure(setup);
console.table(table);
