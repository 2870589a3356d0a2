import { changedFrom, ONE_ID } from "../one_job.ts";
import { shownState } from "../output/states.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...ONE_ID,
  name: "cancel",
  summary: "Cancel a job",
  about: `Deletes a job that waits, and a dead letter. If the job runs, its worker aborts the handler's signal and ignores its
result.

The run of a workflow is asked to end: a worker undoes its steps, and it keeps its record. A run that has ended stays as
it is. \`delete\` discards it.`,
  async run({ queue, print }, { rest }) {
    const [id = ""] = rest;
    const changed = await queue.change(id, "cancel");
    const was = changedFrom(changed, queue.name, id);
    const { run } = changed;
    const text = run
      ? `Asked to cancel ${id}, which was ${run}. A worker undoes its steps`
      : `Cancelled ${id}, which was ${shownState(was)}`;
    print(text, { id, was, run });
    return 0;
  },
});
