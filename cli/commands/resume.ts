/**
 * `resume`: ends a pause.
 *
 * @module
 */
import { ONE_ID } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "resume",
  rest: "[ID]",
  summary: "End the pause of a queue, or resume one run",
  about: `Workers notice it at once if the broker notifies them, otherwise within seconds.

With ID, lets a paused run go on, tries a blocked one again, or reopens the step that a run has failed in. That is refused if
the run started anything after the failure, such as an undo. Use \`restart\` then.`,
  check({ rest }) {
    if (rest.length > 0) ONE_ID.check({ rest });
  },
  async run({ queue, print }, { rest: [id] }) {
    if (id !== undefined) {
      const was = await queue.control(id, "resume");
      print(`Asked to resume ${id}, which was ${was}`, { id, was });
      return 0;
    }
    await queue.resume();
    print(`Resumed ${queue.name}`, { paused: false });
    return 0;
  },
});
