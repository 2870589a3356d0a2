/**
 * `top`: shows all queues, again and again.
 *
 * @module
 */

import { isEddyError } from "../../../src/errors.ts";
import { describeBroker } from "../../brokers/spec.ts";
import { type Context, defineCommand, FAILED_HELP } from "../command.ts";
import { CommandError } from "../input/flags.ts";
import { QUEUE_FLAGS } from "../queue_command.ts";
import { assertThere, defineQueue, knownWorker, withBroker } from "../queues.ts";
import { callsTo, chosenApi } from "../store/api.ts";
import { queueReports } from "../store/queue_reports.ts";
import { picture, type View } from "../top/picture.ts";
import { type ReadQueues, readBroker } from "../top/readings.ts";
import { RecentReadings } from "../top/recent.ts";
import { isTerminal, Screen } from "../top/screen.ts";

const DEFAULT_EVERY_MS = 2_000;

export default defineCommand({
  name: "top",
  args: "[QUEUE…]",
  summary: "Watch all queues",
  about: `Shows how many jobs each queue has, by how many jobs per second that changes, and how long the next job has waited.
Queues that need attention come first: those with new dead letters, then those whose jobs wait long. Press q to end it.
If the broker keeps a history, it also shows the rates of all workers, and warns of queues that nothing drains.
±/s is the change of the number before it, over the last ten seconds.

With --url it asks the HTTP API of a worker instead of the broker. It then also shows what this worker does. The token
is EDDY_TOKEN or EDDY_HTTP_READ_TOKEN.

If the output is no terminal, it prints a table each time, or with --json a line.`,
  exits: { 0: "ended by q, a signal or --count", 1: FAILED_HELP },
  flags: {
    every: { kind: "duration", help: "time between two readings (default 2s)" },
    count: { kind: "count", unit: "readings", least: 1, help: "end after N readings" },
    ...QUEUE_FLAGS,
  },
  async run(context, { flags, positionals }) {
    const { io, platform } = context;
    const { every: everyMs = DEFAULT_EVERY_MS, count = Number.POSITIVE_INFINITY, json } = flags;
    const api = chosenApi(flags, context);
    if (api !== undefined) {
      const read = () => queueReports(callsTo(api), positionals);
      return await watch(context, { read, source: api.url.origin, everyMs, count, json });
    }
    const known = await knownWorker(flags, context);
    const worker = known?.definition;
    const named = [...new Set(positionals)].map((name) => defineQueue(name, worker, { found: known?.found }));
    return await withBroker(context, flags.broker, async (broker, spec) => {
      assertThere(spec);
      const read = readBroker({ broker, worker, named, io, platform });
      return await watch(context, { read, source: describeBroker(spec), everyMs, count, json });
    });
  },
});

interface Watched {
  readonly read: ReadQueues;
  /** The name of what is read. */
  readonly source: string;
  readonly everyMs: number;
  readonly count: number;
  readonly json: boolean;
}

/**
 * Reads and shows the queues until the user or a signal ends it. Only a failure of the first reading is an
 * error.
 */
async function watch(context: Context, { read, source, everyMs, count, json }: Watched): Promise<number> {
  const { io, platform } = context;
  const stopping = Promise.withResolvers<"stopped">();
  const stop = () => stopping.resolve("stopped");
  const forget = platform.onStop(stop);
  const recent = new RecentReadings();
  let view: View | undefined;
  let screen: Screen | undefined;
  let cancel = () => {};
  const show = (view: View) => {
    if (json) io.out(jsonOf(view, platform.wallNow()));
    else if (isTerminal()) {
      screen ??= new Screen(stop);
      screen.show((room) => picture(view, io.style, room));
    } else for (const line of picture(view, io.style)) io.out(line);
  };
  try {
    for (let n = 1; ; n += 1) {
      const reading = await Promise.race([stopping.promise, read().catch(faultAfter(view))]);
      if (reading === "stopped") return 0;
      if (reading instanceof Error) view = { ...view!, fault: `Trying again. ${reading.message}` };
      else {
        const at = platform.wallNow();
        view = { source, at, queues: recent.add(reading, platform.now(), at) };
      }
      show(view);
      if (n === count) return 0;
      const pause = Promise.withResolvers<void>();
      cancel = platform.setTimer(everyMs, pause.resolve);
      if ((await Promise.race([stopping.promise, pause.promise])) === "stopped") return 0;
      if (!io.hasReader) return 0;
    }
  } finally {
    cancel();
    forget();
    for (const line of screen?.close() ?? []) io.out(line);
  }
}

/** Returns a handler for failed readings. After the first view, it returns the errors that may pass. */
function faultAfter(view: View | undefined): (error: unknown) => Error {
  return (error) => {
    if (view !== undefined && (isEddyError(error) || error instanceof CommandError)) return error;
    throw error;
  };
}

/** Returns a view as a line of JSON. After a failed reading, it has the error instead of old numbers. */
function jsonOf({ at, queues, fault }: View, now: number): string {
  if (fault !== undefined) return JSON.stringify({ at: now, error: fault, queues: [] });
  return JSON.stringify({ at, queues: queues.map(({ sizes, ...queue }) => ({ ...queue, ...sizes })) });
}
