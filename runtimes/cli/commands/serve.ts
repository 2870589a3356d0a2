/**
 * `serve`: serves an app's routes, and runs its jobs in the same process.
 *
 * @module
 */
import type { LogSink } from "../../../src/log.ts";
import type { RunningWorker } from "../../../src/worker/worker.ts";
import type { Address } from "../../address.ts";
import type { Jobs } from "../../app/app_jobs.ts";
import { brokerSpec } from "../../app/options/options.ts";
import { commandHooks } from "../../app/process/command_hooks.ts";
import { describeBroker } from "../../brokers/spec.ts";
import { InFlight } from "../../in_flight.ts";
import { listensOn } from "../../platform/process/deployment.ts";
import { type Context, defineCommand, FAILED_HELP, HANDLER_OPTIONS, SIGNAL_EXITS } from "../command.ts";
import { UsageError } from "../input/flags.ts";
import { addressOf, logOf, PROCESS_FLAGS } from "../input/process_flags.ts";
import { EventLog } from "../output/event_log.ts";
import { loadApp } from "../process/load_app.ts";
import { routesOf } from "../process/routes.ts";
import { faultFields, logStrayFaults } from "../process/stray_faults.ts";
import { waitForBroker } from "../process/wait_for_broker.ts";

/** The same as wrangler's. */
const DEFAULT_PORT = "8787";

export default defineCommand({
  name: "serve",
  args: "[FILE]",
  summary: "Serve an app's routes and run its jobs",
  about: `FILE (default: ./worker.ts, .mts, .js or .mjs) has a default export with fetch(request, env, ctx), as a Cloudflare Worker does.
It or one of its imports calls createJobs. EDDY_BROKER chooses the broker.

--http 0.0.0.0 listens on all addresses, at the default port. With --wait, routes are served while the broker is away.

After SIGTERM or SIGINT no new jobs or requests start. Running jobs, requests and the work of ctx.waitUntil
may finish within the app's grace (default 10s).`,
  exits: { 0: "stopped by a signal", 1: FAILED_HELP, ...SIGNAL_EXITS },
  flags: {
    http: {
      kind: "text",
      value: "[HOST:]PORT",
      help: `listen on this address (default host 127.0.0.1, default port $PORT or ${DEFAULT_PORT})`,
    },
    ...PROCESS_FLAGS,
  },
  fileOptions: HANDLER_OPTIONS,
  async run(context, { flags, positionals: [file, ...others] }) {
    if (others.length > 0) throw new UsageError("Too many arguments: expected one FILE");
    const log = logOf(flags, context);
    if (flags.watch) return await (await import("../process/watch.ts")).runWatching(context, file, log);
    await serve(file, chosenAddress(flags.http, context), flags.wait, context, log);
    return 0;
  },
});

function chosenAddress(flag = "127.0.0.1", { env }: Context): Address {
  const isOnlyHost = /^(\d+(\.\d+){3}|\[.+\]|localhost)$/.test(flag);
  if (!isOnlyHost) return addressOf(flag);
  const port = env.PORT || DEFAULT_PORT;
  if (/^\d+$/.test(port) && Number(port) <= 65_535) return addressOf(`${flag}:${port}`);
  throw new UsageError("Invalid PORT: expected a number up to 65535. To name a host, use --http HOST:PORT");
}

async function serve(
  named: string | undefined,
  address: Address,
  waits: boolean,
  context: Context,
  log: LogSink,
): Promise<void> {
  const stopping = new AbortController();
  const work = new InFlight();
  const waitUntil = (promise: Promise<unknown>): void => {
    const report = (error: unknown): void =>
      log("error", "Work that was given to waitUntil has failed", faultFields(error));
    work.add(Promise.resolve(promise).catch(report));
  };
  commandHooks().server = { log, stopping: stopping.signal, waitUntil };
  listensOn(address.host);
  const { file, entry, jobs } = await loadApp(named, context);
  const { queues, graceMs } = jobs.worker();
  log("info", "Starting", {
    app: file,
    broker: brokerOf(jobs, context),
    queues: queues.map(({ handler }) => handler.queue.name).join(","),
  });
  if (entry.scheduled !== undefined && entry.scheduled !== jobs.scheduled)
    log("warn", "No cron calls your own `scheduled` here. Use the option schedules of createJobs", {});

  logStrayFaults(log);
  const events = new EventLog(context.platform, log);
  context.atSecondSignal(() => events.heldBehind());
  const signal = new Promise<string>((resolve) => context.platform.onStop(resolve));
  void signal.then(() => stopping.abort("the server is stopping"));
  const routes = routesOf(entry, context, log, waitUntil);
  const starting = Promise.withResolvers<RunningWorker | undefined>();
  // Listen first. If the address is taken, no job may lose an attempt.
  const server = await context.shell.serve(address, (request) => {
    const response = Promise.resolve(waits || starting.promise)
      .then(() => routes(request))
      .catch((error) => {
        log("error", "A request has failed", faultFields(error));
        return new Response("Internal Server Error", { status: 500 });
      });
    // A route goes on even if its caller hangs up.
    work.add(response);
    return response;
  });
  const start = () => jobs.start({ on: events.listener });
  if (waits) log("info", "Serving HTTP", { url: server.url });
  starting.resolve(waits ? waitForBroker(start, context.platform, log, stopping.signal) : start());
  try {
    const worker = await starting.promise;
    if (worker === undefined) return;
    log("info", "Ready", { url: server.url });
    await Promise.race([worker.done, signal.then((reason) => work.add(worker.stop(reason)))]);
  } finally {
    stopping.abort("the server is stopping");
    work.add(server.stop(graceMs));
    if (!(await work.finish(graceMs)))
      log("warn", "Work was still running when the grace ended", { graceMs });
    // Requests and handlers could enqueue until now.
    await jobs.close();
  }
}

/** Describes the broker, if the app has only one and a URL names it. */
function brokerOf(jobs: Jobs, { env }: Context): string | undefined {
  const broker = jobs.brokerOption();
  if (typeof broker === "function" || jobs.partitionsOption() !== undefined) return undefined;
  return describeBroker(brokerSpec(broker, env));
}
