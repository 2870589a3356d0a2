/**
 * Compares the rate of jobs with keys and limits on NATS with that of plain jobs, nearby and 30 ms away.
 * Prints the medians of runs that take turns, each on a new server.
 *
 * `bun bench/programs/nats_keys.ts [pattern of cases] [--jobs 5000] [--seconds 3] [--rounds 1]`
 *
 * @module
 */
import { parseArgs } from "node:util";
import { ROOT } from "../../tests/upgrades/stored/releases.ts";
import { type Backlog, backlogRate } from "../nats/backlog_rate.ts";
import { alternate } from "../support/alternate.ts";
import { median, written } from "../support/figures.ts";

const CASES: Readonly<Record<string, Pick<Backlog, "keys" | "limits">>> = {
  plain: {},
  "one ordered key": { keys: 1, limits: { perKey: { ordered: true } } },
  "100 ordered keys": { keys: 100, limits: { perKey: { ordered: true } } },
  "one key without a limit": { keys: 1 },
  "limits.running of 16": { limits: { running: 16 } },
};

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    jobs: { type: "string", default: "5000" },
    seconds: { type: "string", default: "3" },
    rounds: { type: "string", default: "1" },
  },
});
const cases = Object.entries(CASES).filter(([name]) => name === "plain" || name.match(positionals[0] ?? ""));
const size = { root: ROOT, jobs: Number(flags.jobs), maxMs: 1_000 * Number(flags.seconds) };

for (const [where, roundTripMs] of Object.entries({ nearby: 0, "30 ms away": 30 })) {
  const runs = await alternate(
    Number(flags.rounds),
    cases.map(
      ([, one]) =>
        () =>
          backlogRate({ ...size, ...one }, roundTripMs),
    ),
  );
  const rates = runs.map(median);
  for (const [at, rate] of rates.entries())
    console.log(
      `${where}, ${cases[at]?.[0]}: ${written(rate)} jobs/s, ratio ${written(rate / (rates[0] ?? 0))}`,
    );
}
