import { ID } from "../../../src/job/enqueue/new_jobs.ts";
import { allPages } from "../../../src/job/list/types.ts";
import { counted } from "../../../src/util/counted.ts";
import { FAILED_HELP } from "../command.ts";
import { checkFlag, UsageError } from "../input/flags.ts";
import { changedFrom, ONE_ID } from "../one_job.ts";
import { printable } from "../output/printable.ts";
import { shownState } from "../output/states.ts";
import { type AtQueue, defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "run-now",
  rest: "[ID]",
  summary: "Run a delayed job, a dead letter or all retries now",
  about: `The next free worker takes the job. The attempts of a dead letter start again from 0. For the run of a workflow,
this ends its sleeps and backoffs.`,
  exits: { 1: `the queue has no such job, a retry was left waiting, or the command ${FAILED_HELP}` },
  isForWholeQueue: true,
  flags: {
    retrying: { kind: "switch", help: "instead of an ID: all jobs and steps that wait for a retry" },
    key: { kind: "text", value: "KEY", help: "with --retrying: only those with exactly this key" },
  },
  check({ flags, rest }) {
    if (flags.key !== undefined && !flags.retrying) throw new UsageError("Use --key with --retrying");
    if (flags.key !== undefined) checkFlag("key", ID, flags.key);
    if (!flags.retrying && rest.length === 0) throw new UsageError("Missing argument: ID, or --retrying");
    if (!flags.retrying) return ONE_ID.check({ rest });
    if (rest.length > 0) throw new UsageError("Use either --retrying or an ID, not both");
  },
  async run(at, { flags, rest }) {
    if (flags.retrying) return retryAll(at, flags.key);
    const { queue, print } = at;
    const [id = ""] = rest;
    const changed = await queue.change(id, "run-now");
    const { run } = changed;
    const was = changedFrom(changed, queue.name, id);
    const isChanged = was === "delayed" || was === "dead";
    const woken = `Ended the sleeps and backoffs of ${id}`;
    const texts: Record<string, string> = {
      sleeping: woken,
      retrying: woken,
      waiting: `${woken}. Its waits for signals, messages and children go on`,
      paused: `${id} stays paused. Use resume`,
    };
    const state = shownState(was);
    const text = isChanged ? `${id} was ${run ?? state}, and is ready now` : `${id} is ${state} already`;
    print(texts[run ?? ""] ?? text, { id, was, run });
    return 0;
  },
});

async function retryAll({ queue, io, print }: AtQueue, key: string | undefined): Promise<number> {
  const result = await allPages((cursor) => queue.retryPage(key, cursor));
  const { changed, refused, isIncomplete } = result;
  for (const { id, reason } of refused) io.err(printable(`Left ${id} waiting: ${reason}`));
  if (isIncomplete)
    io.err("The queue has too many delayed jobs to check all. Repeat the command for the next ones");
  print(`Ended the backoff of ${counted(changed, "job")}`, { ...result });
  return refused.length > 0 || isIncomplete ? 1 : 0;
}
