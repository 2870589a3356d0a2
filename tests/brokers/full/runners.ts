/** The ways to run the app of a cell. Each starts it, and can say what it has `seen`. */
import { test } from "bun:test";
import { join } from "node:path";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { Workerd } from "../../support/workerd.ts";
import { cellApp, nothingSeen } from "./cell_app.ts";
import { WRITES } from "./writes.ts";

const CRON_PAUSE_MS = 1_500;
/** A cell mostly waits. Many more at once would lose their leases on two cores. */
const MAX_CELLS = 10;

/** A drain that keeps failing logs that at least this often. */
const QUIET_MS = 7_000;
/** How long the broker stays full. A job whose verdict each drain loses would run three times by then. */
export const FULL_MS = { worker: 0, crons: 20_000, "crons in workerd": 70_000, object: 70_000 };

/** Calls `cron` again and again. Returns a function that stops that. */
function repeat(cron) {
  let isStopped = false;
  const running = (async () => {
    for (; !isStopped; await Bun.sleep(CRON_PAUSE_MS)) await cron();
  })();
  return () => {
    isStopped = true;
    return running;
  };
}

const inWorkerd =
  (objects) =>
  async (app, { bindings }) => {
    const workerd = await Workerd.start({
      entry: join(import.meta.dir, "cell_worker.ts"),
      bindings: { ...bindings, APP: JSON.stringify(app) },
      objects,
      flags: ["nodejs_compat"],
    });
    let [lines, quietAt] = [0, 0];
    // Pokes would keep the object's drain from ending. So a cron waits for that end, as with a real interval.
    const stop = repeat(async () => {
      const { length } = (await workerd.json("/")).log;
      if (objects.EDDY_DRAINS && length > lines) [lines, quietAt] = [length, performance.now() + QUIET_MS];
      if (performance.now() >= quietAt) await workerd.scheduled();
    });
    return {
      seen: () => workerd.json("/"),
      [Symbol.asyncDispose]: () => stop().finally(() => workerd.stop()),
    };
  };

export const RUNNERS = {
  async worker(app, { connect }) {
    const seen = nothingSeen();
    const jobs = createJobs({ broker: () => connect(), ...cellApp(app, seen) });
    await jobs.start();
    return { app: jobs, seen: () => seen, [Symbol.asyncDispose]: () => jobs.close() };
  },
  /** Each drain has an app of its own, as in a new process. */
  crons(app, { connect }) {
    const seen = nothingSeen();
    // If a busy machine takes half of a drain from a run, the run is blocked for a minute.
    const maxTime = WRITES[app.write].workflow ? "10s" : "3s";
    const stop = repeat(async () => {
      const jobs = createJobs({ broker: () => connect(), ...cellApp(app, seen) });
      await jobs.drain({ budget: { maxTime } }).catch((error) => seen.log.push(error.message));
      await jobs.close();
    });
    return { seen: () => seen, [Symbol.asyncDispose]: stop };
  },
  "crons in workerd": inWorkerd({}),
  object: inWorkerd({ EDDY_DRAINS: "EddyQueue" }),
};

const running = new Set();

/** Runs a check once fewer than `MAX_CELLS` are running. */
export async function whenFree(check) {
  while (running.size >= MAX_CELLS) await Promise.race(running);
  const checking = check();
  const ended = Promise.allSettled([checking]).then(() => running.delete(ended));
  running.add(ended);
  await checking;
}

/** Declares a test of each cell for crons, and one for the object. */
export function testDrains(cells, check) {
  test.concurrent.each(["crons", "object"].flatMap((runner) => cells.map((cell) => [runner, ...cell])))(
    "%s, %s: %s",
    (runner, way, write) => whenFree(() => check(runner, way, write)),
    600_000,
  );
}
