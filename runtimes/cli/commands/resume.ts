/**
 * `resume`: ends a pause.
 *
 * @module
 */
import { ID } from "../../../src/job/enqueue/new_jobs.ts";
import { checkFlag, UsageError } from "../input/flags.ts";
import { ONE_ID } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "resume",
  isForWholeQueue: true,
  rest: "[ID]",
  summary: "End the pause of a queue, or resume one run",
  about: `Workers notice it at once if the broker notifies them, otherwise within seconds.

With ID, lets a paused run go on, tries a blocked one again, or reopens the step that a run has failed in. That is refused if
the run started anything after the failure, such as an undo. Use \`restart\` then.`,
  flags: {
    key: { kind: "text", value: "KEY", help: "end the pause of this key, and not that of the queue" },
  },
  check({ flags, rest }) {
    if (rest.length > 0) ONE_ID.check({ rest });
    if (flags.key === undefined) return;
    checkFlag("key", ID, flags.key);
    if (rest.length > 0) throw new UsageError("Use either --key or an ID");
  },
  async run({ queue, print }, { flags: { key }, rest: [id] }) {
    if (id !== undefined) {
      const was = await queue.control(id, "resume");
      print(`Asked to resume ${id}, which was ${was}`, { id, was });
      return 0;
    }
    await queue.resume(key);
    print(`Resumed ${key === undefined ? "" : `key ${key} of `}${queue.name}`, { paused: false, key });
    return 0;
  },
});
