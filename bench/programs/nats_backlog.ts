/**
 * Compares how fast a worker empties a backlog on NATS with another version: ready jobs, and delayed jobs
 * that have come due together. Prints the medians of runs that take turns, each on a new server.
 *
 * `bun bench/programs/nats_backlog.ts [commit or folder] [--only ready|due] [--jobs 100000] [--rounds 2]`
 *
 * @module
 */
import { existsSync } from "node:fs";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { ROOT, unpack } from "../../tests/upgrades/stored/releases.ts";
import { backlogRate } from "../nats/backlog_rate.ts";
import { alternate } from "../support/alternate.ts";
import { median, written } from "../support/figures.ts";

const { values: flags, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    only: { type: "string" },
    jobs: { type: "string", default: "100000" },
    rounds: { type: "string", default: "2" },
  },
});
const [other = "23faddf0"] = positionals;
using release = existsSync(other) ? undefined : unpack(other);

for (const [name, delay] of Object.entries({ ready: 0, due: 1_000 })) {
  if (name !== (flags.only ?? name)) continue;
  const runs = await alternate(
    Number(flags.rounds),
    [ROOT, release?.root ?? resolve(other)].map(
      (root) => () => backlogRate({ root, jobs: Number(flags.jobs), delay }),
    ),
  );
  const [today = 0, before = 0] = runs.map(median);
  const all = runs.map((rates) => rates.map(written).join(" ")).join(" and ");
  console.log(
    `${name}, today and ${other}: ${written(today)} and ${written(before)} jobs/s, ratio ${written(today / before)} (${all})`,
  );
}
