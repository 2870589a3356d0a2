import { changedFrom, ONE_ID } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...ONE_ID,
  name: "run-now",
  summary: "Run a delayed job or a dead letter now",
  about: "The next free worker takes the job. The attempts of a dead letter start again from 0.",
  async run({ queue, print }, { rest }) {
    const [id = ""] = rest;
    const was = changedFrom(await queue.runNow(id), queue.name, id);
    const changed = was === "delayed" || was === "dead";
    print(changed ? `${id} was ${was}, and is ready now` : `${id} is ${was} already`, { id, was });
    return 0;
  },
});
