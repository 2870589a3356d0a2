// needs: redis, nats
/** Runs one unchanged file on Bun, Deno and workerd, on Redis and NATS, as a worker and in a cron. */
import { afterAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join, resolve } from "node:path";
import type { BunPlugin } from "bun";
import jsr from "../../deno.json" with { type: "json" };
import type { EddyEvent } from "../../src/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startNats } from "../support/nats_server.ts";
import { until } from "../support/until.ts";
import { Workerd } from "../support/workerd.ts";
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";
import { DENO } from "./deno/process.ts";

setDefaultTimeout(240_000);

const ROOT = resolve(import.meta.dir, "../..");
const FILE = join(import.meta.dir, "one_file_worker.ts");
const CLOCK = join(import.meta.dir, "one_file_clock.ts");
const TOKEN = "test-token";
const CLAIMS = [1, 1, 2, 2, 4, 4, 8, 8, 16];

type Mode = "worker" | "cron";
type Env = { readonly EDDY_BROKER: string; readonly EDDY_BROKER_TOKEN: string };

/** The file, running on one runtime. */
interface Host {
  /** The address of its routes. */
  readonly origin: string;
  /** Fires the cron once, or starts the worker unless it runs. */
  work(): Promise<void>;
  output(): string;
}

/** Starts the file. The stack stops whatever was started. */
type StartHost = (mode: Mode, env: Env, stack: AsyncDisposableStack) => Promise<Host>;

const BROKERS = {
  async Redis(stack: AsyncDisposableStack): Promise<string> {
    const redis = await startRedisOverHttp({}, { token: TOKEN });
    stack.defer(() => redis.stop());
    return redis.gateway.url;
  },
  async NATS(stack: AsyncDisposableStack): Promise<string> {
    const nats = await startNats({ config: `authorization { token: "${TOKEN}" }` });
    stack.defer(() => nats.stop());
    return nats.url;
  },
};

/** One process serves the routes. The commands `worker` and `drain` run the jobs. */
function inProcesses(serve: readonly string[], eddy: readonly string[]): StartHost {
  return async (mode, env, stack) => {
    const start = (line: readonly string[]) =>
      stack.use(new RunningCommand(line, { cwd: ROOT, env: { ...env, NO_COLOR: "1" } }));
    const [origin] = await start(serve).complains(/http:\/\/127\.0\.0\.1:\d+(?=\/)/);
    const commands: RunningCommand[] = [];
    return {
      origin,
      async work() {
        if (mode === "worker" && commands.length > 0) return;
        const command = start([...eddy, mode === "worker" ? "worker" : "drain", FILE]);
        commands.push(command);
        if (mode === "worker") await command.outputs(/Ready/);
        else expect(await command.ended()).toMatchObject({ code: 0 });
      },
      output: () => commands.map(({ out, err }) => out + err).join(""),
    };
  };
}

const SERVE_ON_BUN = `
  (await import("./runtimes/cli/shells/bun_source.ts")).importEddyFromSource();
  const { default: app } = await import(${JSON.stringify(FILE)});
  console.error(Bun.serve({ ...app, hostname: "127.0.0.1", port: 0 }).url.href);`;

/** Resolves Eddy to its source, with the alias that wrangler's settings have for NATS. */
function eddyOnWorkers({ EDDY_BROKER }: Env): BunPlugin {
  const app = EDDY_BROKER.startsWith("ws") ? "runtimes/app/workers_nats.ts" : "runtimes/app/workers.ts";
  const sources: Record<string, string> = { ...jsr.imports, "eddy/app": app };
  return {
    name: "eddy",
    setup: (build) =>
      void build.onResolve({ filter: /^eddy\// }, ({ path }) => ({ path: join(ROOT, sources[path]!) })),
  };
}

/** The worker is the object of `EDDY_DRAINS`. Both it and the cron have the limits of the free plan. */
const inWorkerd: StartHost = async (mode, env, stack) => {
  const module = JSON.stringify(FILE);
  // The bundler would drop a static import that has only side effects.
  const entry = `await import(${JSON.stringify(CLOCK)}); export * from ${module}; export { default } from ${module};`;
  const folder = stack.use(await scratch({ "entry.ts": entry }));
  let output = "";
  const workerd = await Workerd.start({
    entry: folder.file("entry.ts"),
    bindings: env,
    objects: mode === "worker" ? { EDDY_DRAINS: "EddyQueue" } : {},
    plugins: [eddyOnWorkers(env)],
    flags: ["nodejs_compat"],
    rules: { requests: 50, connections: 6, frozenClock: true },
    output: (text) => {
      output += text;
    },
  });
  stack.defer(() => workerd.stop());
  return {
    origin: (await workerd.url()).origin,
    async work() {
      if (mode === "cron") expect(await workerd.scheduled()).toBe("ok");
      for (const record of await workerd.records()) expect(record).toMatchObject({ refused: 0, error: null });
    },
    output: () => output,
  };
};

const HOSTS: Readonly<Record<string, StartHost>> = {
  Bun: inProcesses(
    [process.execPath, "-e", SERVE_ON_BUN],
    [process.execPath, "--preload", CLOCK, "runtimes/bun/main.ts"],
  ),
  Deno: inProcesses(
    [DENO, "serve", "-A", "--host=127.0.0.1", "--port=0", FILE],
    [DENO, "run", "-A", "--preload", CLOCK, "runtimes/deno/main.ts"],
  ),
  workerd: inWorkerd,
};

async function runsEverything(host: Host, expectedClaims: readonly number[]): Promise<void> {
  const post = async (path: string, body: unknown) =>
    (await fetch(host.origin + path, { method: "POST", body: JSON.stringify(body) })).status;
  const events = <Type extends EddyEvent["type"]>(type: Type, queue: string) =>
    [...host.output().matchAll(/^event (.+)\n/gm)]
      .map(([, json]) => JSON.parse(json!))
      .filter((event) => event.type === type && event.queue === queue) as (EddyEvent & { type: Type })[];
  /** Returns the attempts and the verdicts of the jobs whose ids begin with a text. */
  const story = (queue: string, id = "") => ({
    attempts: events("started", queue).flatMap((one) => (one.jobId.startsWith(id) ? one.attempt : [])),
    verdicts: events("settled", queue).flatMap(({ jobId, verdict }) =>
      // On a busy machine, a prefetched job may wait long enough to be released. That costs no attempt.
      jobId.startsWith(id) && !(queue === "burst" && verdict === "release") ? verdict : [],
    ),
  });
  const workUntil = (what: string, isMet: () => boolean) =>
    until(what, async () => {
      if (isMet()) return true;
      await host.work();
      await Bun.sleep(250);
      return false;
    });

  expect(await post("/burst", [{ body: { n: "one" } }])).toBe(400);
  const burst = Array.from({ length: CLAIMS.reduce((sum, size) => sum + size) }, (_, n) => ({ body: { n } }));
  expect(await post("/burst", burst)).toBe(202);
  await workUntil("the burst is done", () => story("burst").verdicts.length >= burst.length);
  const claims = events("claimed", "burst").slice(0, expectedClaims.length);
  expect(claims.map(({ asked }) => asked)).toEqual(expectedClaims);
  expect(claims.map(({ got }) => got)).toEqual(expectedClaims);

  for (const kind of ["flaky", "long"]) expect(await post("/chores", { kind })).toBe(202);
  for (const id of ["flaky", "long", "tick@"])
    await workUntil(`${id} is done`, () => story("chores", id).verdicts.includes("ack"));
  expect(story("burst")).toEqual({ attempts: burst.map(() => 1), verdicts: burst.map(() => "ack") });
  expect(story("chores", "flaky")).toEqual({ attempts: [1, 2], verdicts: ["retry", "ack"] });
  expect(story("chores", "long")).toEqual({ attempts: [1], verdicts: ["ack"] });
  // A default lease would have been renewed only once in that time.
  expect(events("renewed", "chores").length).toBeGreaterThan(1);
  const ticks = events("started", "chores").flatMap(({ jobId }) => jobId.match(/^tick@.+0Z$/) ?? []);
  expect(ticks).not.toBeEmpty();
  expect(ticks).toEqual([...new Set(ticks)]);
}

for (const [runtime, startHost] of Object.entries(HOSTS)) {
  describe(runtime, () => {
    // A runtime's cases run together, because they mostly wait. A hook keeps them apart from the next one's.
    afterAll(() => {});
    for (const [broker, startBroker] of Object.entries(BROKERS)) {
      test.concurrent.each(["worker", "cron"] as const)(
        `runs the file on ${broker}, as a %s`,
        async (mode) => {
          await using stack = new AsyncDisposableStack();
          const env = { EDDY_BROKER: await startBroker(stack), EDDY_BROKER_TOKEN: TOKEN };
          // A free cron has 50 jobs for both queues, so its budget may size the eighth claim.
          const claims = runtime === "workerd" && mode === "cron" ? CLAIMS.slice(0, 7) : CLAIMS;
          await runsEverything(await startHost(mode, env, stack), claims);
        },
      );
    }
  });
}
