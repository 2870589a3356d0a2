import { exactDuration } from "../duration.ts";
import { UsageError } from "../flags.ts";
import { ONE_ID } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "pause",
  rest: "[ID]",
  summary: "Stop workers from claiming a queue's jobs, or pause one run",
  about: `Running jobs continue, and new jobs can be enqueued. The pause lasts until \`resume\`, also across restarts. A queue
can be paused before its first job.

With ID, pauses that run of a workflow. Its running steps finish, and nothing else begins.`,
  flags: {
    for: { kind: "duration", help: "end the pause after this time, such as 90s, 10m or 2h" },
  },
  makes: ({ rest }) => rest.length === 0,
  check({ flags, rest }) {
    if (rest.length === 0) return;
    ONE_ID.check({ rest });
    if (flags.for !== undefined)
      throw new UsageError("Use either --for or an ID: a run stays paused until resume");
  },
  async run({ queue, print }, { flags, rest: [id] }) {
    if (id !== undefined) {
      const was = await queue.control(id, "pause");
      print(`Asked to pause ${id}, which was ${was}`, { id, was });
      return 0;
    }
    const { for: forMs } = flags;
    await queue.pause(forMs);
    const length = forMs === undefined ? "" : ` for ${exactDuration(forMs)}`;
    print(`Paused ${queue.name}${length}`, { paused: true, forMs });
    return 0;
  },
});
