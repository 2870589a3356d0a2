/**
 * `npm run races`
 *
 * @module
 */
import { parseArgs } from "node:util";
import { HOSTS, playSeeds } from "./hosts.ts";

const HELP = `Races callers, workers and an operator on a few ids, and judges each history by the promises of the calls.

  --broker NAME    one of ${Object.keys(HOSTS).join(", ")}. Default all
  --histories N    for each broker. Default 200
  --from N         the first seed. Default 1
  --seed N         plays only this seed, again and again: a seed fixes the calls, but not their timing
  --customers      gives callers of different keys the same ids in every history. Default: in 40 %
  --operator       has an operator list jobs and act on them in every history. Default: in 50 %
  --no-operator    has none
  --lanes N        how many histories are played at once. Default 12`;

const text = { type: "string" } as const;
const { values } = parseArgs({
  allowNegative: true,
  options: {
    broker: text,
    histories: text,
    from: text,
    seed: text,
    lanes: text,
    customers: { type: "boolean" },
    operator: { type: "boolean" },
    help: { type: "boolean" },
  },
});
const { broker, histories = 200, from = 1, seed, lanes = 12 } = values;
const isUsable =
  [histories, from, seed ?? 1, lanes].every((n) => Number(n) >= 1) && (broker ?? "nats") in HOSTS;
if (values.help || !isUsable) {
  console.log(HELP);
  process.exit(isUsable ? 0 : 2);
}

const seeds = Array.from({ length: Number(histories) }, (_, n) => Number(seed ?? Number(from) + n));
const shares = {
  customers: values.customers ? 1 : undefined,
  operator: values.operator === undefined ? undefined : Number(values.operator),
};
let failed = 0;
for (const name of broker ? [broker] : Object.keys(HOSTS)) {
  const reports = await playSeeds(name, seeds, Number(lanes), shares);
  for (const report of reports) console.log(`FAIL ${report}`);
  console.log(`${name}: ${reports.length} of ${seeds.length} histories break a promise`);
  failed += reports.length;
}
process.exit(failed > 0 ? 1 : 0);
