/**
 * `check`: names the runs that a deploy would block.
 *
 * @module
 */

import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { counted } from "../../../src/util/counted.ts";
import { didYouMean } from "../../../src/util/validate.ts";
import {
  type CheckReport,
  checkQueues,
  type Misfits,
  type StoredQueue,
} from "../../../src/workflow/check_queues.ts";
import { CHECKING } from "../../brokers/checking.ts";
import { provideCloudflareModule } from "../check/cloudflare_modules.ts";
import { MAX_LISTED, queuesOfApi, queuesOfBroker } from "../check/stored_runs.ts";
import { BROKER_FLAG, type Context, defineCommand, FAILED, JSON_FLAG, URL_FLAG } from "../command.ts";
import { CommandError, UsageError } from "../input/flags.ts";
import { announceBroker } from "../output/broker_notice.ts";
import { printable } from "../output/printable.ts";
import { loadWorker } from "../process/load_worker.ts";
import { assertThere, withBroker } from "../queues.ts";
import { chosenApi } from "../store/api.ts";

/** The most ids that are printed for one reason, unless as JSON. */
const MAX_IDS = 10;

const WORDS = {
  blocked: { noun: "run", problem: "would be blocked", note: "could no longer be resumed" },
  failed: { noun: "run", problem: "would fail", note: "could no longer be resumed" },
  deadLetter: { noun: "job", problem: "would fail", note: "could no longer be redriven" },
} as const;

export default defineCommand({
  name: "check",
  args: "[FILE]",
  summary: "Name the runs that a deploy would block",
  about: `Replays the journals of all unfinished runs against the workflows in FILE (default: ./worker.ts, .mts, .js or
.mjs). No step runs, and nothing is written or migrated. Also names the jobs that began with job.step.
With --url, the runs come from the deployed app, and the code still comes from FILE. That needs the full
token, and fails if a state has more than 1,000 jobs.`,
  exits: {
    0: "all unfinished runs fit the code",
    1: "a run would be blocked or would fail, some could not be checked, or the command failed",
  },
  flags: {
    queue: { kind: "list", value: "QUEUE", help: "check only this queue" },
    broker: BROKER_FLAG,
    url: URL_FLAG,
    json: JSON_FLAG,
  },
  inEveryPartition: () => true,
  async run(context, { flags, positionals }) {
    if (positionals.length > 1) throw new UsageError("Too many arguments: expected one FILE");
    const api = chosenApi(flags, context);
    Reflect.set(globalThis, CHECKING, true);
    const worker = await load(positionals[0], context);
    const check = (queues: readonly StoredQueue[]) =>
      checkQueues(chosen(queues, flags.queue, worker), worker, context.platform);
    const report =
      api !== undefined
        ? await check(await queuesOfApi(api))
        : await withBroker(context, flags.broker, async (broker, spec) => {
            announceBroker(context, flags, spec);
            assertThere(spec);
            return check(await queuesOfBroker(broker, worker, context.io));
          });
    const ok = report.problems.length + report.unchecked.length === 0;
    if (flags.json) context.io.out(JSON.stringify({ ok, ...report }));
    else for (const line of linesOf(report)) context.io.out(printable(line));
    return ok ? 0 : FAILED;
  },
});

async function load(file: string | undefined, context: Context): Promise<WorkerDefinition> {
  provideCloudflareModule(context.env);
  try {
    return (await loadWorker(file, context)).definition;
  } catch (error) {
    if (!(error instanceof CommandError && error.message.includes("cloudflare:"))) throw error;
    throw new CommandError(
      `Could not load the worker: it imports a "cloudflare:" module, which only Workers have. Pass a file that only defines the queues, and import such modules inside steps, as in await import("cloudflare:sockets")`,
    );
  }
}

function chosen(
  queues: readonly StoredQueue[],
  names: readonly string[],
  worker: WorkerDefinition,
): readonly StoredQueue[] {
  const all = [...queues, ...worker.queues.map(({ handler }) => handler.queue)];
  const known = [...new Set(all.map(({ name }) => name))];
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`There is no queue "${unknown}". ${didYouMean(unknown, known)}`);
  return names.length === 0 ? queues : queues.filter(({ name }) => names.includes(name));
}

function linesOf({ checked, problems, notes, unchecked }: CheckReport): string[] {
  const section = (title: string, { reason, ids }: Misfits): string[] => {
    const more = ids.length > MAX_IDS ? ` and ${ids.length - MAX_IDS} more` : "";
    return [title, `  ${reason}`, `  ${ids.slice(0, MAX_IDS).join(", ")}${more}`, ""];
  };
  const misfits = problems.reduce((sum, { ids }) => sum + ids.length, 0);
  return [
    ...problems.flatMap((one) => {
      const { noun, problem } = WORDS[one.effect];
      return section(`${one.queue}: ${counted(one.ids.length, noun)} ${problem}`, one);
    }),
    ...notes.flatMap((one) => {
      const { noun, note } = WORDS[one.effect];
      return section(`Note: ${one.queue}: ${counted(one.ids.length, `failed ${noun}`)} ${note}`, one);
    }),
    ...unchecked.map(
      ({ queue, jobs }) =>
        `${queue}: ${jobs} of its jobs could not be checked, because the HTTP API lists ${MAX_LISTED} of each state. Use --broker, or choose other queues with --queue`,
    ),
    `Checked ${counted(checked, "unfinished run")}: ${misfits === 0 ? "none" : misfits} would be blocked or fail`,
  ];
}
