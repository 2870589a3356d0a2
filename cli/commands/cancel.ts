import { changedFrom, ONE_ID } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...ONE_ID,
  name: "cancel",
  summary: "Cancel a job",
  about: `Deletes a job that waits, and a dead letter. If the job runs, its worker aborts the handler's signal and ignores its
result.`,
  async run({ queue, print }, { rest }) {
    const [id = ""] = rest;
    const was = changedFrom(await queue.cancel(id), queue.name, id);
    print(`Cancelled ${id}, which was ${was}`, { id, was });
    return 0;
  },
});
