/**
 * The ways to deploy the guide's app, each with a meter for what its broker bills.
 *
 * @module
 */
import "../../tests/support/no_telemetry.ts";
import { startShop } from "../../tests/package/guide/shop.ts";
import { startRedisOverHttp } from "../../tests/support/gateway.ts";
import { startCountingNats } from "../support/counting_nats.ts";
import { commandsOf } from "../support/redis_cost.ts";

export interface Setup {
  readonly broker: "redis" | "nats" | "object";
  readonly runner: "drains" | "cron" | "worker" | "queue";
}

export interface MeteredShop extends Awaited<ReturnType<typeof startShop>> {
  /** Returns the commands, messages or written rows so far. */
  used(): Promise<number>;
}

export const SETUPS: readonly Setup[] = [
  ...(["redis", "nats"] as const).flatMap((broker) =>
    (["drains", "cron", "worker"] as const).map((runner) => ({ broker, runner })),
  ),
  { broker: "object", runner: "queue" },
];

export const BATCH: number = 16;
export const TICK_MS: number = 20_000;
/** Upstash documents no heartbeats, so the gateway sends none during a run. */
const HEARTBEAT_MS: number = 86_400_000;

/** The work for which the guide has no route. */
const ROUTES: string = `
import { every } from "eddy/app";
import { billing } from "./statements.ts";
const body = { to: "ada@example.com", subject: "Hello" };
const route = (path, work) => app.get(path, async (c) => c.json((await work(c.req.param("id"))) ?? null));
route("/batch", () => jobs.enqueueMany(mails, Array(${BATCH}).fill({ body })));
route("/skip-sleep/:id", (id) => jobs.runNow(orders, id));
route("/bill", () => jobs.schedules.trigger(billing, "monthly"));
route("/schedule", () => jobs.schedules.set(every("tick", "${TICK_MS / 1_000}s", mails, body)));
`;

const ROW_METER: string = `
import { metered, takeRows } from ${JSON.stringify(`${import.meta.dir}/metered_object.ts`)};
let rows = 0;
route("/rows", () => (rows += takeRows().rowsWritten));
`;

function adapt(files: Record<string, string>, { runner }: Setup): void {
  const replace = (name: string, from: RegExp, to: string): void => {
    files[name] = `${files[name]}`.replace(from, to);
  };
  files["index.ts"] += ROUTES;
  if (runner !== "drains") replace("worker.ts", /^ +(objects|locationHint):.*/gm, "");
  if (runner === "cron") replace("wrangler.toml", /^(durable_objects|migrations).*/gm, "");
  if (runner !== "queue") return;
  replace("wrangler.toml", /EDDY_DRAINS/, "EDDY_QUEUE");
  replace(".env", /^EDDY_BROKER.*/gm, "");
  replace("index.ts", /jobs\.QueueObject/, "metered($&, false)");
  files["index.ts"] += ROW_METER;
}

async function service(path: string): Promise<undefined> {
  await Bun.sleep(path === "/summarize" ? 10_000 : 50 + 200 * Math.random());
}

export async function deploy(setup: Setup, stack: AsyncDisposableStack): Promise<MeteredShop> {
  const host = setup.runner === "worker" ? "Bun" : "workerd";
  const start = async (url: string): ReturnType<typeof startShop> =>
    stack.use(await startShop(host, url, service, (files) => adapt(files, setup)));
  if (setup.broker === "redis") {
    const redis = await startRedisOverHttp({}, { token: "dev", pingMs: HEARTBEAT_MS });
    stack.defer(() => redis.stop());
    return { ...(await start(redis.gateway.url)), used: () => commandsOf(redis) };
  }
  if (setup.broker === "nats") {
    const nats = stack.use(await startCountingNats('authorization { token: "dev" }'));
    return { ...(await start(nats.url)), used: nats.messages };
  }
  const shop = await start("");
  return { ...shop, used: async () => Number(await shop.run("curl -f localhost:8787/rows")) };
}
