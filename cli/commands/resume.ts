/**
 * `resume`: ends a pause.
 *
 * @module
 */
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "resume",
  summary: "End the pause of a queue",
  about: "Workers notice it at once if the broker notifies them, otherwise within seconds.",
  async run({ queue, print }) {
    await queue.resume();
    print(`Resumed ${queue.name}`, { paused: false });
    return 0;
  },
});
