/**
 * Counts the Redis commands of the guide's app under wrangler: `bun bench/programs/guide_shop.ts`.
 * With the argument `nats`, it counts the messages to NATS. It takes eight minutes, five of them idle.
 *
 * @module
 */
import { commandWith } from "../../tests/package/guide/files.ts";
import { startShop } from "../../tests/package/guide/shop.ts";
import { startRedisOverHttp } from "../../tests/support/gateway.ts";
import { until } from "../../tests/support/until.ts";
import { startCountingNats } from "../support/counting_nats.ts";
import { commandsOf } from "../support/redis_cost.ts";

const SAMPLES: number = 5;
/** Long enough for a drain to end, so that no two jobs share one. */
const PAUSE_MS: number = 3_000;

await using stack = new AsyncDisposableStack();

async function startBroker(): Promise<{ url: string; unit: string; used(): Promise<number> }> {
  if (process.argv[2] === "nats") {
    const { url, messages } = stack.use(await startCountingNats('authorization { token: "dev" }'));
    return { url, unit: "messages", used: messages };
  }
  const redis = stack.adopt(await startRedisOverHttp({}, { token: "dev" }), (one) => one.stop());
  return { url: redis.gateway.url, unit: "commands", used: () => commandsOf(redis) };
}

const broker = await startBroker();
await using shop = await startShop("workerd", broker.url, async (path) => {
  await Bun.sleep(path === "/summarize" ? 10_000 : 50 + 200 * Math.random());
  return undefined;
});

async function run(command: string): Promise<void> {
  await shop.run(command);
  await Bun.sleep(PAUSE_MS);
}

async function order(n: number): Promise<void> {
  for (const words of ["/orders/1001 -d", "/delivered"])
    await run(commandWith(words).replace("1001", `${n}`));
  await run(`eddy run-now orders ${n} --url http://localhost:8787/jobs`);
}

async function count(what: string, samples: number, work: (n: number) => Promise<unknown>): Promise<void> {
  const before = await broker.used();
  for (let n = 1; n <= samples; n++) await work(n);
  console.log(`${what}: ${((await broker.used()) - before) / samples} ${broker.unit}`);
}

// A queue's first use costs more.
await shop.cron();
for (const words of ["/summaries", "/events", "/trials"]) await run(commandWith(words));
await order(0);

await count("a mail", SAMPLES, () => run(commandWith("8787/mails")));
await count("a webhook", SAMPLES, () => run(commandWith("/events")));
await count("an order, with its mail", SAMPLES, order);
await count("a summary, with four polls", SAMPLES, async () => {
  const { id } = JSON.parse(await shop.run(commandWith("/summaries"))) as { id: string };
  for (let poll = 0; poll < 4; poll++) await run(commandWith("/status").replace("ID", id));
});
await count("1,200 statements", 1, async () => {
  await run(`${commandWith("trigger monthly")} --url http://localhost:8787/jobs`);
  await until("all are written", () => shop.calls("/statement").length === 1_200);
  await Bun.sleep(PAUSE_MS);
});
await count("an idle minute", SAMPLES, async () => {
  await Bun.sleep(60_000 - PAUSE_MS);
  await run(commandWith("/cdn-cgi/"));
});
