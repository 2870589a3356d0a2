import { changedFrom, ONE_ID } from "../one_job.ts";
import { shownState } from "../output/states.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...ONE_ID,
  name: "run-now",
  summary: "Run a delayed job or a dead letter now",
  about: `The next free worker takes the job. The attempts of a dead letter start again from 0. For the run of a workflow,
this ends its sleeps and backoffs.`,
  async run({ queue, print }, { rest }) {
    const [id = ""] = rest;
    const changed = await queue.runNow(id);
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
