/**
 * Measures the busy app: `bun bench/programs/busy_app.ts [Redis NATS] [worker cron paid free] [--scale 1]
 * [--objects N] [--commit EARLIER]`. A broker's runners run together, for about two minutes times the scale.
 *
 * `paid` and `free` have `EDDY_DRAINS`. With `--objects`, the summaries get that many objects of their own.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { runBusyApp } from "../../tests/hosts/busy/busy_app.ts";
import { BROKERS, RUNNERS, type Setup } from "../../tests/hosts/busy/deploy.ts";
import { choose } from "../support/choices.ts";
import { unpackForWorkers } from "../support/earlier.ts";
import { printColumns } from "../support/table.ts";

const { values, positionals } = parseArgs({
  options: {
    scale: { type: "string", default: "1" },
    objects: { type: "string" },
    commit: { type: "string" },
  },
  allowPositionals: true,
});
const [brokers, runners] = choose(
  positionals,
  BROKERS,
  values.objects ? (["paid", "free"] as const) : RUNNERS,
);
const options = values.objects ? { objects: { summaries: Number(values.objects) } } : {};

async function measure(setup: Setup): Promise<[string, Record<string, number>]> {
  const title = `${setup.broker} ${setup.runner}`;
  const { failures, ...figures } = await runBusyApp(setup, Number(values.scale));
  for (const failure of new Set(failures)) console.error(`${title}: ${failure}`);
  const waits = Object.entries(figures.longestWaitMs).map(([queue, ms]) => [
    `longest wait: ${queue}, s`,
    ms / 1e3,
  ]);
  const column = {
    "repeated effects": figures.repeatedEffects,
    "missing effects": figures.missingEffects,
    "failed attempts": failures.filter((text) => /^(job|step) /.test(text)).length,
    "missed occurrences": figures.missedOccurrences,
    ...Object.fromEntries(waits),
    "busy slots: summaries, %": 100 * figures.busyShare.summaries,
    "busy slots: webhooks, %": 100 * figures.busyShare.webhooks,
    "busy slots: events, %": 100 * figures.busyShare.events,
    "slow calls at once": figures.slowCallsAtOnce,
    "slow calls ended while a mail waited": figures.slowCallsBeforeMail,
    "mails in 0.5 s, alone": figures.mailBurst.alone,
    "mails in 0.5 s, beside slow calls": figures.mailBurst.beside,
  };
  return [title, column];
}

using earlier = values.commit ? unpackForWorkers(values.commit) : undefined;
const root = earlier?.root;
for (const broker of brokers)
  printColumns(await Promise.all(runners.map((runner) => measure({ broker, runner, options, root }))));
