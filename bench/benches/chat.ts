/**
 * Measures a streamed answer: what it is billed for, and how soon its first token and its stop show.
 *
 * @module
 */
import { resolve } from "node:path";
import { createJobs } from "../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../tests/support/gateway.ts";
import { Workerd } from "../../tests/support/workerd.ts";
import { OPTIONS, route } from "../chat/app.ts";
import { Visitor } from "../chat/visitor.ts";
import { times } from "../cost/deployment.ts";
import { atMost, type Bench, type Context } from "../support/bench.ts";
import { commandsOf } from "../support/redis_cost.ts";

const ENTRY = resolve(import.meta.dir, "../chat/entry.ts");
const MOST = { rows: 25, commands: 200, ms: 200 } as const;
/** After this many turns, a chat's journal has pages, and the run has continued once. */
const EARLIER_TURNS = 40;

/** @param total returns the rows or commands so far. */
async function costs(
  context: Context,
  where: string,
  unit: "rows" | "commands",
  server: URL,
  total: () => Promise<number>,
): Promise<Visitor> {
  context.progress(where);
  const visitor = new Visitor(server);
  const [seconds, turns] = [context.pick(10, 10, 1), context.pick(25, 3, 1)];
  const count = async (name: string, rounds: number, work: () => Promise<void>): Promise<void> => {
    const before = await total();
    await times(rounds, work);
    const value = ((await total()) - before) / rounds;
    context.row({ case: `${name}, ${where}`, value, unit, bar: atMost(value, MOST[unit]) });
  };
  await visitor.followJob(0);
  await count("a plain job", Math.min(turns, 3), () => visitor.followJob(seconds));
  await times(context.pick(EARLIER_TURNS, EARLIER_TURNS, 0), () => visitor.ask(0, false));
  await visitor.ask(0);
  await count("a chat's turn", turns, () => visitor.ask(seconds));
  return visitor;
}

async function inObject(context: Context): Promise<void> {
  const workerd = await Workerd.start({ entry: ENTRY, objects: { EDDY_QUEUE: "Metered" } });
  try {
    let rows = 0;
    const total = async (): Promise<number> => (rows += await workerd.json<number>("/rows"));
    const visitor = await costs(context, "in an object", "rows", await workerd.url(), total);
    const slowest = { "first token, to its sender": 0, "first token, to an open stream": 0, stop: 0 };
    await times(context.pick(6, 2, 2), async (round) => {
      const isWatched = round % 2 === 1;
      const [firstMs, stopMs] = await visitor.interrupt(context.pick(60_000, 60_000, 500), isWatched);
      const name = isWatched ? "first token, to an open stream" : "first token, to its sender";
      slowest[name] = Math.max(slowest[name], firstMs);
      slowest.stop = Math.max(slowest.stop, stopMs);
    });
    for (const [name, value] of Object.entries(slowest))
      context.row({ case: `${name}, in an object`, value, unit: "ms", bar: atMost(value, MOST.ms) });
  } finally {
    await workerd.stop();
  }
}

async function onRedis(context: Context): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const redis = stack.adopt(await startRedisOverHttp(), (one) => one.stop());
  const total = (): Promise<number> => commandsOf(redis);
  const { url, token } = redis.gateway;
  const bindings = { UPSTASH_REDIS_REST_URL: url, UPSTASH_REDIS_REST_TOKEN: token };
  const workerd = stack.adopt(await Workerd.start({ entry: ENTRY, bindings }), (one) => one.stop());
  await costs(context, "on Redis, in a drain", "commands", await workerd.url(), total);

  const jobs = stack.adopt(createJobs({ ...OPTIONS, broker: () => redis.connect() }), (one) => one.close());
  await jobs.start();
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: (request) => route(jobs, request, false),
  });
  stack.defer(() => server.stop(true));
  await costs(context, "on Redis, in a worker", "commands", server.url, total);
}

export const chat: Bench = {
  name: "chat",
  title: "the cost of a streamed answer, and the delay of its first token and its stop",
  async run(context) {
    await inObject(context);
    await onRedis(context);
    context.note(
      "An answer has 50 tokens a second for ten seconds, and one reader. Its message and its reader count.",
    );
    context.note("Each delay is the slowest of the run, after a minute without requests.");
  },
};
