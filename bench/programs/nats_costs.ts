/**
 * Measures what an invocation of a warm Worker costs on NATS, from a fresh connection until that closes:
 * messages in both directions, sequential round trips without TCP and TLS, bytes, and workerd's CPU time.
 * The trips after the Worker's response are in the column "later".
 *
 * `bun bench/programs/nats_costs.ts [row…] [--trace] [--checkout folder] [--rounds 3] [--server newest]`
 *
 * A row is a pattern for a whole name in `bench/nats/invocations.ts`. A busy machine can split a trip in two.
 * If so, raise `--quiet-ms`.
 *
 * @module
 */
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { type NatsVersion, startNats } from "../../tests/support/nats_server.ts";
import { Operator } from "../../tests/support/nats_tap.ts";
import { bundle } from "../edge/bundle.ts";
import { Isolate } from "../edge/isolate.ts";
import { type Fill, INVOCATIONS, type Invocation } from "../nats/invocations.ts";
import { type Traffic, TripMeter } from "../nats/trip_meter.ts";
import { median, written } from "../support/figures.ts";
import { Scratch } from "../support/servers.ts";

interface Sample extends Traffic {
  /** The trips before the response. */
  readonly awaited: number;
  readonly cpuMs: number;
}

const { values: flags, positionals: patterns } = parseArgs({
  allowPositionals: true,
  options: {
    trace: { type: "boolean" },
    checkout: { type: "string", default: resolve(import.meta.dir, "../..") },
    rounds: { type: "string", default: "3" },
    server: { type: "string", default: "newest" },
    "quiet-ms": { type: "string", default: "30" },
  },
});

async function measure(entry: string, invocation: Invocation): Promise<Sample[]> {
  const { enqueue, runs = 0, queues = 1, beside, finds } = invocation;
  await using stack = new AsyncDisposableStack();
  const script = join(stack.adopt(new Scratch(), (scratch) => scratch.remove()).folder, entry);
  await bundle({ entry, checkout: resolve(flags.checkout), hasNats: true, outfile: script });
  const server = stack.adopt(await startNats({ version: flags.server as NatsVersion }), (one) => one.stop());
  const operator = stack.adopt(await Operator.connect(server.url), (one) => one.close());
  const meter = stack.use(await TripMeter.start(server.webSocketPort, Number(flags["quiet-ms"])));
  const start = async (url: string): Promise<Isolate> => {
    const variables = {
      EDDY_BROKER: url,
      INVOCATION: JSON.stringify(invocation),
      QUEUE: "q",
      QUEUES: String(queues),
    };
    return stack.use(await Isolate.start({ script, flags: ["nodejs_compat"], variables }));
  };
  const [producer, measured] = [await start(server.url), await start(meter.url)];
  const fill = (jobs: Fill): Promise<unknown> =>
    producer.call(`/fill?${new URLSearchParams(Object.entries(jobs))}`);

  await fill({ jobs: 1, ...(invocation.isOrdered && { keys: 1 }) });
  await producer.call("/cron");
  if (beside) await fill(beside);
  const samples: Sample[] = [];
  while (samples.length <= Number(flags.rounds)) {
    if (finds) {
      await fill(finds);
      await Bun.sleep(finds.delay ?? 0);
    }
    const cpuBefore = await measured.cpuMs();
    const ran = await measured.call(enqueue ? "/enqueue" : "/cron");
    if (!enqueue && ran !== runs) throw new Error(`A cron ran ${ran} jobs instead of ${runs}`);
    samples.push({
      awaited: meter.trips,
      ...(await meter.take()),
      cpuMs: (await measured.cpuMs()) - cpuBefore,
    });
    if (finds && finds.jobs > runs) {
      const { streams } = await operator.api<{ streams: string[] }>("STREAM.NAMES");
      for (const stream of streams) await operator.api(`STREAM.PURGE.${stream}`);
    }
  }
  // The first one warms the isolate.
  return samples.slice(1);
}

function medians(samples: readonly Sample[]): string[] {
  const of = (figure: (sample: Sample) => number): string => written(median(samples.map(figure)));
  return [
    of((one) => one.messages.length),
    of((one) => one.awaited),
    of((one) => one.trips - one.awaited),
    of((one) => one.bytes / 1_000),
    of((one) => one.cpuMs),
  ];
}

function printRow(name: string, figures: readonly string[], bare: string): void {
  console.log(`${name.padEnd(22)}${figures.map((text) => text.padStart(10)).join("")}   ${bare}`);
}

function printTrace({ messages, trips, awaited }: Sample): void {
  for (const [trip, own] of Map.groupBy(messages, (message) => message.trip)) {
    console.log(
      trip > trips ? "  without a reply" : `  trip ${trip}${trip > awaited ? ", after the response" : ""}`,
    );
    for (const { text } of own) console.log(`    ${text}`);
  }
}

const chosen = new RegExp(`^(${patterns.join("|") || ".*"})$`);
const rows = Object.entries(INVOCATIONS).filter(([name]) => chosen.test(name));
if (rows.length === 0) throw new Error(`Unknown row. Use one of ${Object.keys(INVOCATIONS).join(", ")}`);
printRow("", ["messages", "trips", "later", "kB", "CPU ms"], "bare nats.ws");
for (const [name, invocation] of rows) {
  try {
    const samples = await measure("nats_costs.js", invocation);
    const bare = invocation.hasBare ? medians(await measure("bare_nats.js", invocation)) : [];
    printRow(name, medians(samples), bare.join(", "));
    if (flags.trace) printTrace(samples.at(-1) as Sample);
  } catch (error) {
    console.error(`${name} failed: ${error}`);
    process.exitCode = 1;
  }
}
