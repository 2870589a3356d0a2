/**
 * `check`: names the runs that a deploy would block, and the jobs and schedules that it would fail.
 *
 * @module
 */

import type { WorkerDefinition } from "../../../src/define/worker.ts";
import { counted } from "../../../src/util/counted.ts";
import { didYouMean } from "../../../src/util/validate.ts";
import { type CheckReport, checkQueues, type Misfits } from "../../../src/workflow/check_queues.ts";
import { CHECKING } from "../../brokers/checking.ts";
import { type BodyReport, checkBodies, type InvalidBodies } from "../check/bodies.ts";
import { provideCloudflareModule } from "../check/cloudflare_modules.ts";
import { type CheckedQueue, queuesOfApi, queuesOfBroker } from "../check/stored_runs.ts";
import { BROKER_FLAG, type Context, defineCommand, FAILED, JSON_FLAG, URL_FLAG } from "../command.ts";
import { CommandError, UsageError } from "../input/flags.ts";
import { announceBroker } from "../output/broker_notice.ts";
import { printable } from "../output/printable.ts";
import { loadWorker } from "../process/load_worker.ts";
import { assertThere, withBroker } from "../queues.ts";
import { chosenApi } from "../store/api.ts";
import { MAX_LISTED } from "../store/managed_queue.ts";

/** The most ids that are printed for one reason, unless as JSON. */
const MAX_IDS = 10;

const WORDS = {
  blocked: { noun: "run", problem: "would be blocked", note: "could no longer be resumed" },
  failed: { noun: "run", problem: "would fail", note: "could no longer be resumed" },
  deadLetter: { noun: "job", problem: "would fail", note: "could no longer be redriven" },
} as const;
const BODY_NOUNS = { invalidJob: "waiting job", invalidSchedule: "schedule" } as const;

export default defineCommand({
  name: "check",
  args: "[FILE]",
  summary: "Name the runs, jobs and schedules that a deploy would break",
  about: `Replays the journals of all unfinished runs against the workflows in FILE (default: ./worker.ts, .mts, .js or
.mjs), and checks the bodies of waiting jobs and of schedules against its schemas. No step runs, no body is
printed, and nothing is written or migrated. Also names the jobs that began with job.step.
With --url, the jobs come from the deployed app, and the code still comes from FILE. That needs the full
token, and fails if a state has more than 1,000 jobs.`,
  exits: {
    0: "all unfinished runs, waiting jobs and schedules fit the code",
    1: "one of them would be blocked or would fail, some could not be checked, or the command failed",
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
    const check = async (queues: readonly CheckedQueue[]): Promise<[CheckReport, BodyReport]> => {
      const isChosen = choice(queues, flags.queue, worker);
      const some = queues.filter(({ name }) => isChosen(name));
      return [await checkQueues(some, worker, context.platform), await checkBodies(queues, worker, isChosen)];
    };
    const [runs, bodies] =
      api !== undefined
        ? await check(await queuesOfApi(api))
        : await withBroker(context, flags.broker, async (broker, spec) => {
            announceBroker(context, flags, spec);
            assertThere(spec);
            return check(await queuesOfBroker(broker, worker, context));
          });
    const problems = [...runs.problems, ...bodies.problems];
    const unchecked = [...runs.unchecked, ...bodies.unchecked];
    const ok = problems.length + unchecked.length === 0;
    if (flags.json) context.io.out(JSON.stringify({ ok, ...runs, ...bodies, problems, unchecked }));
    else for (const line of [...linesOfBodies(bodies), ...linesOfRuns(runs)]) context.io.out(printable(line));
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

/** Returns a function that is true for the queues to check. */
function choice(
  queues: readonly CheckedQueue[],
  names: readonly string[],
  worker: WorkerDefinition,
): (queue: string) => boolean {
  const all = [...queues, ...worker.queues.map(({ handler }) => handler.queue)];
  const known = [...new Set(all.map(({ name }) => name))];
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new UsageError(`There is no queue "${unknown}". ${didYouMean(unknown, known)}`);
  return (queue) => names.length === 0 || names.includes(queue);
}

function section(title: string, { reason, ids }: Misfits | InvalidBodies): string[] {
  const more = ids.length > MAX_IDS ? ` and ${ids.length - MAX_IDS} more` : "";
  return [title, `  ${reason}`, `  ${ids.slice(0, MAX_IDS).join(", ")}${more}`, ""];
}

function howMany(problems: readonly (Misfits | InvalidBodies)[]): number | "none" {
  return problems.reduce((sum, { ids }) => sum + ids.length, 0) || "none";
}

function linesOfBodies({ bodies, problems, unchecked }: BodyReport): string[] {
  const sum = `Checked ${bodies} ${bodies === 1 ? "body" : "bodies"} of waiting jobs and schedules: ${howMany(problems)} would fail`;
  return [
    ...problems.flatMap((one) =>
      section(`${one.queue}: ${counted(one.ids.length, BODY_NOUNS[one.effect])} would fail`, one),
    ),
    ...unchecked.map(
      ({ queue, schedules }) =>
        `${queue}: ${schedules} of its schedules could not be checked, because the deployed Eddy does not show their bodies. Use --broker, or check again after the upgrade`,
    ),
    ...(bodies > 0 ? [sum] : []),
  ];
}

function linesOfRuns({ checked, problems, notes, unchecked }: CheckReport): string[] {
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
    `Checked ${counted(checked, "unfinished run")}: ${howMany(problems)} would be blocked or fail`,
  ];
}
