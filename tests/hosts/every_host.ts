/**
 * Runs one unchanged file on Bun, Deno and workerd, on Redis and NATS, as a worker and in a cron.
 *
 * @module
 */
import { afterAll, describe, expect, test } from "bun:test";
import { join, resolve } from "node:path";
import type { BunPlugin } from "bun";
import jsr from "../../deno.json" with { type: "json" };
import { startRedisOverHttp } from "../support/gateway.ts";
import { startNats } from "../support/nats_server.ts";
import { shareOf } from "../support/share.ts";
import { Workerd } from "../support/workerd.ts";
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";
import { DENO } from "./deno/process.ts";

const ROOT = resolve(import.meta.dir, "../..");
const TOKEN = "test-token";

type Mode = "worker" | "cron";
type Env = Readonly<Record<string, string>>;

interface App {
  readonly file: string;
  /** A module to load first, wherever jobs run. */
  readonly preload?: string;
}

/** The file, running on one runtime. */
export interface Host {
  /** The address of its routes. */
  readonly origin: string;
  /** Fires the cron once, or starts the worker unless it runs. */
  work(): Promise<void>;
  output(): string;
}

/** Starts the file. The stack stops whatever was started. */
type StartHost = (app: App, mode: Mode, env: Env, stack: AsyncDisposableStack) => Promise<Host>;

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
function inProcesses(linesOf: (app: App) => Record<"serve" | "eddy", readonly string[]>): StartHost {
  return async (app, mode, env, stack) => {
    const { serve, eddy } = linesOf(app);
    const start = (line: readonly string[]) =>
      stack.use(new RunningCommand(line, { cwd: ROOT, env: { ...env, NO_COLOR: "1" } }));
    const [origin] = await start(serve).complains(/http:\/\/127\.0\.0\.1:\d+(?=\/)/);
    const commands: RunningCommand[] = [];
    return {
      origin,
      async work() {
        if (mode === "worker" && commands.length > 0) return;
        const command = start([...eddy, mode === "worker" ? "worker" : "drain", app.file]);
        commands.push(command);
        if (mode === "worker") await command.outputs(/Ready/);
        else expect(await command.ended()).toMatchObject({ code: 0 });
      },
      output: () => commands.map(({ out, err }) => out + err).join(""),
    };
  };
}

const serveOnBun = ({ file }: App) => `
  (await import("./runtimes/cli/shells/bun_source.ts")).importEddyFromSource();
  const { default: app } = await import(${JSON.stringify(file)});
  console.error(Bun.serve({ ...app, hostname: "127.0.0.1", port: 0 }).url.href);`;

/** Resolves Eddy to its source, with the alias that wrangler's settings have for NATS. */
function eddyOnWorkers({ EDDY_BROKER }: Env): BunPlugin {
  const app = EDDY_BROKER.startsWith("ws") ? "runtimes/app/workers_nats.ts" : "runtimes/app/cloudflare.ts";
  const sources: Record<string, string> = { ...jsr.exports, "./app": app };
  return {
    name: "eddy",
    setup: (build) =>
      void build.onResolve({ filter: /^eddy\// }, ({ path }) => ({
        path: join(ROOT, sources[path.replace("eddy", ".")]!),
      })),
  };
}

/** The worker is the object of `EDDY_DRAINS`. Both it and the cron have the limits of the free plan. */
const inWorkerd: StartHost = async ({ file, preload }, mode, env, stack) => {
  const module = JSON.stringify(file);
  // The bundler would drop a static import that has only side effects.
  const first = preload ? `await import(${JSON.stringify(preload)});` : "";
  const entry = `${first} export * from ${module}; export { default } from ${module};`;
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

const preloading = ({ preload }: App) => (preload ? ["--preload", preload] : []);

export const HOSTS: Readonly<Record<string, StartHost>> = {
  Bun: inProcesses((app) => ({
    serve: [process.execPath, "-e", serveOnBun(app)],
    eddy: [process.execPath, ...preloading(app), "runtimes/bun/main.ts"],
  })),
  Deno: inProcesses((app) => ({
    serve: [DENO, "serve", "-A", "--host=127.0.0.1", "--port=0", app.file],
    eddy: [DENO, "run", "-A", ...preloading(app), "runtimes/deno/main.ts"],
  })),
  workerd: inWorkerd,
};

interface Case {
  readonly runtime: string;
  readonly mode: Mode;
  /** Starts the broker and the file, with further variables. Both stop when the test ends. */
  start(variables?: Env): Promise<Host>;
}

/** Registers the 12 cases. CI runs the given half, in which each runtime has both brokers and both modes. */
export function testOnEveryHost(app: App, half: 0 | 1, run: (one: Case) => Promise<void>): void {
  for (const [row, [runtime, startHost]] of Object.entries(HOSTS).entries()) {
    describe(runtime, () => {
      // A runtime's cases run together, because they mostly wait. A hook keeps them apart from the next one's.
      afterAll(() => {});
      for (const [column, [broker, startBroker]] of Object.entries(BROKERS).entries()) {
        test.concurrent.each(shareOf<Mode>(["worker", "cron"], (row + column + half) % 2, 2))(
          `runs the file on ${broker}, as a %s`,
          async (mode) => {
            await using stack = new AsyncDisposableStack();
            const start = async (variables?: Env) => {
              const env = { ...variables, EDDY_BROKER: await startBroker(stack), EDDY_BROKER_TOKEN: TOKEN };
              return await startHost(app, mode, env, stack);
            };
            await run({ runtime, mode, start });
          },
        );
      }
    });
  }
}
