/**
 * `schedules`: shows the schedules of queues, and changes one.
 *
 * @module
 */
import type { Broker } from "../../src/broker.ts";
import type { QueueDefinition } from "../../src/define/queue.ts";
import { QueueAbsentError } from "../../src/errors.ts";
import type { ScheduleDetails } from "../../src/schedules/details.ts";
import { scheduleEditor } from "../../src/schedules/editor.ts";
import { didYouMean } from "../../src/util/validate.ts";
import { type Context, defineCommand, FAILED_HELP } from "../command.ts";
import { CommandError, UsageError } from "../flags.ts";
import { printable, shownMoment } from "../printable.ts";
import { defineQueueCommand, type QueueArgs, refuseAbsent } from "../queue_command.ts";
import { assertThere, defineQueue, type KnownWorker, knownWorker, openQueue, withBroker } from "../queues.ts";
import { table } from "../table.ts";
import { allQueues } from "./stats.ts";

const DONE = {
  pause: "Paused",
  resume: "Resumed",
  trigger: "Enqueued a job of",
  remove: "Removed",
} as const;
type Action = keyof typeof DONE;

const changeOne = defineQueueCommand({
  name: "schedules",
  rest: "ACTION NAME",
  summary: "Show the schedules of your queues, or change one",
  about: `Without an ACTION, shows the schedules of the QUEUE, or of all queues, and when they are due. Each ACTION changes the
schedule with this NAME:

  pause    enqueue no more jobs
  resume   go on, without the jobs that were due meanwhile
  trigger  enqueue its job now
  remove   delete it. One that a worker declares comes back when a worker starts`,
  exits: { 1: `the queue has no such schedule, or the command ${FAILED_HELP}` },
  check({ rest: [action = "", name, ...others] }) {
    if (!Object.hasOwn(DONE, action)) {
      throw new UsageError(`Unknown ACTION "${action}". ${didYouMean(action, Object.keys(DONE))}`);
    }
    if (name === undefined) throw new UsageError("Missing argument: NAME");
    if (others.length > 0) throw new UsageError("Too many arguments: expected one QUEUE, ACTION and NAME");
  },
  async run(at, { rest: [action, name = ""] }) {
    const schedules = scheduleEditor(at.broker, at.queue, at.platform);
    const done = await schedules[action as Action](name);
    if (done === false || done === undefined) {
      const names = (await schedules.list()).map((one) => one.name);
      const hint = names.length === 0 ? "It has none" : didYouMean(name, names);
      throw new CommandError(`Queue ${at.queue.name} has no schedule "${name}". ${hint}`);
    }
    const job = typeof done === "string" ? { id: done } : {};
    at.print(`${DONE[action as Action]} ${name}`, { schedule: name, action, ...job });
    return 0;
  },
});

export default defineCommand({
  ...changeOne,
  args: "[QUEUE [ACTION NAME]]",
  async run(context, args) {
    const { positionals, flags } = args;
    if (positionals.length > 1) return await changeOne.run(context, args);
    return await showAll(context, positionals[0], flags as QueueArgs<Record<never, never>>["flags"]);
  },
});

interface Listed {
  readonly queue: string;
  readonly schedules: readonly ScheduleDetails[];
  /** True if the queue does not exist. */
  readonly absent?: true;
}

/** Shows the schedules of a queue, or of all queues. */
async function showAll(
  context: Context,
  name: string | undefined,
  flags: QueueArgs<Record<never, never>>["flags"],
): Promise<number> {
  const { io } = context;
  const known = await knownWorker(flags, context);
  const worker = known?.definition;
  const named = name === undefined ? undefined : defineQueue(name, worker, { found: known?.found });
  return await withBroker(context, flags.broker, async (broker, spec) => {
    assertThere(spec);
    const queues = named === undefined ? await allQueues(broker, worker, io) : [named];
    const all: Listed[] = [];
    for (const queue of queues) all.push(await listOf(broker, queue, known, context));
    if (flags.json) {
      io.out(JSON.stringify(named === undefined ? all : all[0]));
      return 0;
    }
    const rows = all.flatMap((listed) => {
      const inCode = worker?.schedules?.namesOf(listed.queue) ?? [];
      return rowsOf(listed, inCode).map((row) => (named === undefined ? [listed.queue, ...row] : row));
    });
    const head = [...(named === undefined ? ["queue"] : []), "name", "when", "next", "last"];
    if (rows.length === 0) io.out("There are no schedules");
    else for (const line of table(head, rows)) io.out(printable(line));
    return 0;
  });
}

async function listOf(
  broker: Broker,
  queue: QueueDefinition,
  known: KnownWorker | undefined,
  { platform }: Context,
): Promise<Listed> {
  const { name } = queue;
  const worker = known?.definition;
  try {
    const opened = await openQueue(broker, queue, worker, false);
    const schedules = scheduleEditor(broker, opened, platform, worker?.schedules?.namesOf(name));
    return { queue: name, schedules: await schedules.list() };
  } catch (error) {
    // A queue of the worker may be unused so far.
    if (error instanceof QueueAbsentError && known !== undefined)
      return { queue: name, schedules: [], absent: true };
    return await refuseAbsent(error, broker, name, false);
  }
}

/** Returns the rows of a queue's schedules, and of those that begin when a worker starts. */
function rowsOf({ schedules }: Listed, inCode: readonly string[]): string[][] {
  const rows = schedules.map((schedule) => {
    const { name, every, cron, timeZone, lastAt } = schedule;
    const when = every === undefined ? `${cron} ${timeZone}` : `every ${every}`;
    return [name, when, nextOf(schedule), lastAt === undefined ? "never" : shownMoment(lastAt)];
  });
  const missing = inCode.filter((name) => !schedules.some((one) => one.name === name));
  return [...rows, ...missing.map((name) => [name, "", "when a worker starts", "never"])];
}

function nextOf({ removed, paused, nextAt }: ScheduleDetails): string {
  if (removed) return "removed from the code";
  if (paused) return "paused";
  return nextAt === undefined ? "soon" : shownMoment(nextAt);
}
