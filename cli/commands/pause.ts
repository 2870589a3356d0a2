import { exactDuration } from "../duration.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "pause",
  summary: "Stop workers from claiming a queue's jobs",
  about: `Running jobs continue, and new jobs can be enqueued. The pause lasts until \`resume\`, also across restarts. A queue
can be paused before its first job.`,
  flags: {
    for: { kind: "duration", help: "end the pause after this time, such as 90s, 10m or 2h" },
  },
  makes: true,
  async run({ queue, print }, { flags }) {
    const { for: forMs } = flags;
    await queue.pause(forMs);
    const length = forMs === undefined ? "" : ` for ${exactDuration(forMs)}`;
    print(`Paused ${queue.name}${length}`, { paused: true, forMs });
    return 0;
  },
});
