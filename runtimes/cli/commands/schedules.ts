import type { ScheduleDetails } from "../../../src/schedules/details.ts";
import { didYouMean } from "../../../src/util/validate.ts";
import { type Context, defineCommand, FAILED_HELP } from "../command.ts";
import { CommandError, UsageError } from "../input/flags.ts";
import { printable, shownMoment } from "../output/printable.ts";
import { table } from "../output/table.ts";
import { defineQueueCommand, type QueueArgs } from "../queue_command.ts";
import { ManagedQueue, type ScheduleAction } from "../store/managed_queue.ts";
import { queueReports } from "../store/queue_reports.ts";
import { type ListedQueue, type Store, withStore } from "../store/with_store.ts";

interface QueueSchedules extends ListedQueue {
  readonly schedules: readonly ScheduleDetails[];
}

const DONE = {
  pause: "Paused",
  resume: "Resumed",
  trigger: "Enqueued a job of",
  remove: "Removed",
} as const;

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
    const done = await at.queue.changeSchedule(action as ScheduleAction, name);
    if (done === false) {
      const names = (await at.queue.schedules()).map((one) => one.name);
      const hint = names.length === 0 ? "It has none" : didYouMean(name, names);
      throw new CommandError(`Queue ${at.queue.name} has no schedule "${name}". ${hint}`);
    }
    const job = typeof done === "string" ? { id: done } : {};
    at.print(`${DONE[action as ScheduleAction]} ${name}`, { schedule: name, action, ...job });
    return 0;
  },
});

export default defineCommand({
  ...changeOne,
  args: "[QUEUE [ACTION NAME]]",
  inEveryPartition: ({ positionals }) => positionals.length <= 1,
  async run(context, args) {
    const { positionals, flags } = args;
    if (positionals.length > 1) return await changeOne.run(context, args);
    return await showAll(context, positionals[0], flags as QueueArgs<Record<never, never>>["flags"]);
  },
});

/** Shows the schedules of a queue, or of all queues. */
async function showAll(
  context: Context,
  name: string | undefined,
  flags: QueueArgs<Record<never, never>>["flags"],
): Promise<number> {
  const { io } = context;
  const names = name === undefined ? [] : [name];
  return await withStore(context, flags, { names, ifAbsent: "listDeclared" }, async (store) => {
    const all = await readAll(store);
    if (flags.json) {
      io.out(JSON.stringify(name === undefined ? all : all[0]));
      return 0;
    }
    const rows = all.flatMap((listed) => {
      const inCode = store.worker?.schedules?.namesOf(listed.queue) ?? [];
      return rowsOf(listed, inCode).map((row) => (name === undefined ? [listed.queue, ...row] : row));
    });
    const head = [...(name === undefined ? ["queue"] : []), "name", "when", "next", "last"];
    if (rows.length === 0) io.out("There are no schedules");
    else for (const line of table(head, rows)) io.out(printable(line));
    return 0;
  });
}

async function readAll({ call, named, listed }: Store): Promise<QueueSchedules[]> {
  const queues: readonly ListedQueue[] =
    listed ?? (named.length > 0 ? named.map((queue) => ({ queue })) : await queueReports(call, []));
  const all: QueueSchedules[] = [];
  for (const { queue, absent } of queues) {
    const schedules = absent ? [] : await new ManagedQueue(call, queue).schedules();
    all.push({ queue, schedules, ...(absent && { absent }) });
  }
  return all;
}

/** Returns the rows of a queue's schedules, and of those that begin when a worker starts. */
function rowsOf({ schedules }: QueueSchedules, inCode: readonly string[]): string[][] {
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
