/** Runs an app's file on Bun or under Cloudflare's limits, with a service and a distant broker. */

import { resolve } from "node:path";
import { appOf } from "../../../bench/edge/bundle.ts";
import type { QueueCounts } from "../../../src/producer/queue_control.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { Workerd } from "../../support/workerd.ts";
import { RunningCommand } from "../../surfaces/cli/process.ts";
import { farAway } from "./distance.ts";
import { startService } from "./service.ts";

const ROOT = resolve(import.meta.dir, "../../..");

export const BROKERS = ["Redis", "NATS"] as const;
/** The command `worker` on Bun, a cron on the paid plan, and the object of `EDDY_DRAINS` on each plan. */
export const RUNNERS = ["worker", "cron", "paid", "free"] as const;

export interface Setup {
  readonly broker: (typeof BROKERS)[number] | "EDDY_QUEUE";
  /** With `drain`, each cron is that command on Bun. */
  readonly runner: (typeof RUNNERS)[number] | "drain";
  /** Further options of `createJobs`. */
  readonly options?: object;
  /** The distance of the broker. Default 10. */
  readonly roundTripMs?: number;
  /** The number of workers on Bun. Default 1. */
  readonly workers?: number;
  /** The folder with the version of Eddy to run. Default: this checkout. */
  readonly root?: string | undefined;
}

export type App = Awaited<ReturnType<typeof deploy>>;
type Env = Record<string, string>;

interface Host {
  readonly origin: string;
  readonly workerd?: Workerd;
  /** Runs a cron, and returns "ok" or what went wrong. */
  cron?(): Promise<string>;
  output(): string;
}

async function startBroker({ broker, roundTripMs }: Setup, stack: AsyncDisposableStack): Promise<Env> {
  if (broker === "EDDY_QUEUE") return {};
  if (broker === "NATS") {
    const { url } = stack.adopt(await startNats(), (nats) => nats.stop());
    return { EDDY_BROKER: await farAway(url, stack, roundTripMs) };
  }
  const { gateway } = stack.adopt(await startRedisOverHttp(), (redis) => redis.stop());
  return { EDDY_BROKER: await farAway(gateway.url, stack, roundTripMs), EDDY_BROKER_TOKEN: gateway.token };
}

async function onBun(
  file: string,
  env: Env,
  stack: AsyncDisposableStack,
  { root = ROOT, runner, workers: length = runner === "worker" ? 1 : 0 }: Setup,
): Promise<Host> {
  // Drains start after `stack` has been moved.
  const processes = stack.use(new AsyncDisposableStack());
  const start = (...args: string[]) =>
    processes.use(
      new RunningCommand([process.execPath, ...args], { cwd: root, env: { ...env, NO_COLOR: "1" } }),
    );
  const workers = Array.from({ length }, () => start("runtimes/bun/main.ts", "worker", file));
  const server = start(
    "-e",
    `(await import("./runtimes/cli/shells/bun_source.ts")).importEddyFromSource();
    const { default: app } = await import(${JSON.stringify(file)});
    console.log(Bun.serve({ ...app, hostname: "127.0.0.1", port: 0, idleTimeout: 0 }).url.href);`,
  );
  const ready = workers.map((worker) => worker.outputs(/Ready/));
  const [[origin]] = await Promise.all([server.outputs(/http:\S+\d(?=\/)/), ...ready]);
  const cron = async (): Promise<string> => {
    const drain = start("runtimes/bun/main.ts", "drain", file, "--max-time", "50s");
    workers.push(drain);
    const { code } = await drain.ended();
    return code === 0 ? "ok" : `exit code ${code}`;
  };
  const output = () => workers.map(({ out, err }) => out + err).join("");
  return { origin, output, ...(runner === "drain" && { cron }) };
}

async function inWorkerd(file: string, env: Env, stack: AsyncDisposableStack, setup: Setup): Promise<Host> {
  const { broker, runner, root = ROOT } = setup;
  const path = appOf(root, broker === "NATS");
  const requests = runner === "free" ? 50 : 10_000;
  let output = "";
  const workerd = await Workerd.start({
    entry: file,
    bindings: env,
    objects: runner === "cron" ? {} : { [broker === "EDDY_QUEUE" ? broker : "EDDY_DRAINS"]: "EddyQueue" },
    plugins: [
      { name: "eddy", setup: (build) => void build.onResolve({ filter: /^eddy\/app$/ }, () => ({ path })) },
    ],
    flags: ["nodejs_compat"],
    rules: { requests, connections: 6, sharedConnections: true, depth: 16, frozenClock: true },
    output: (text) => (output += text),
  });
  stack.defer(() => workerd.stop());
  return {
    origin: (await workerd.url()).origin,
    workerd,
    output: () => output,
    cron: () => workerd.scheduled(),
  };
}

/** Starts a file, which can read `settings`. A relative path starts in this folder. */
export async function deploy(file: string, setup: Setup, settings: object) {
  await using stack = new AsyncDisposableStack();
  const service = stack.use(startService());
  const options = { plan: setup.runner === "free" ? "free" : "paid", ...setup.options };
  const SETTINGS = JSON.stringify({ ...settings, options, service: service.url });
  const env = { ...(await startBroker(setup, stack)), SETTINGS };
  const start = setup.runner === "worker" || setup.runner === "drain" ? onBun : inWorkerd;
  const { origin, workerd, output, cron } = await start(resolve(import.meta.dir, file), env, stack, setup);
  const failures: string[] = [];

  const call = async (...args: unknown[]): Promise<object> => {
    const response = await fetch(origin, { method: "POST", body: JSON.stringify(args) });
    if (!response.ok) throw new Error(`${args[0]} has failed: ${(await response.text()).slice(0, 1_000)}`);
    return (await response.json()) as object;
  };
  const started = stack.move();
  return {
    service,
    output,
    /** Calls a method of `jobs`, with a queue's name and further arguments. */
    call,
    /** Enqueues `count` jobs, and adds the time to their bodies. */
    async enqueue(queue: string, count: number, bodyOf: (n: number) => object, key?: string) {
      const jobs = Array.from({ length: count }, (_, n) => ({
        body: { dueAt: Date.now(), ...bodyOf(n) },
        key,
      }));
      await call("enqueueMany", queue, jobs);
    },
    /** Returns the number of a queue's jobs that are neither done nor failed. */
    async left(queue: string) {
      const { ready, delayed, running } = (await call("counts", queue)) as QueueCounts;
      return ready + delayed + running;
    },
    /** Fires the cron, if the host has one. Never rejects. */
    async cron() {
      const outcome = await cron?.().catch(String);
      if (cron && outcome !== "ok") failures.push(`cron: ${outcome}`);
    },
    /** Lists the errors, the further attempts, and the invocations that exceeded a limit. */
    async failures() {
      for (const { kind, refused, error } of (await workerd?.records()) ?? [])
        if (refused > 0 || error !== null) failures.push(`${kind}: ${error ?? "a request was refused"}`);
      return [...failures, ...(output().match(/(?<=FAILURE ).*/g) ?? [])];
    },
    /** Lists the warnings of requests that a lack of connections has ended. */
    advice: (): string[] => output().match(/A request (waited|outlived).*/g) ?? [],
    async [Symbol.asyncDispose]() {
      if (process.env.VERBOSE) console.log(output());
      await started.disposeAsync();
    },
  };
}
