import { noSuchJob, ONE_ID } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...ONE_ID,
  name: "delete",
  summary: "Delete a job or a run in any state",
  about:
    "Deletes it with its values, and frees its id. Nothing is undone: to undo a run's steps, use `cancel`.",
  async run({ queue, print }, { rest: [id = ""] }) {
    if (!(await queue.delete(id))) throw noSuchJob(queue.name, id);
    print(`Deleted ${id}`, { id, deleted: true });
    return 0;
  },
});
