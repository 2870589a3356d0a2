/**
 * `signal`: sends a signal to a job.
 *
 * @module
 */
import { FAILED, FAILED_HELP } from "../command.ts";
import { NAMED_VALUE, parseValue } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...NAMED_VALUE,
  name: "signal",
  summary: "Send a signal to a job",
  about: `The job's waitFor(NAME) returns VALUE, which is JSON (default true).
A job that does not wait yet keeps the signal.
A second signal with the same NAME changes nothing.
For a run's receive(NAME), use the command send.`,
  exits: { 1: `the job is unknown or has ended, or the command ${FAILED_HELP}` },
  async run({ queue, print }, { rest: [id = "", name = "", value] }) {
    const outcome = await queue.signal(id, name, parseValue(value));
    const texts = {
      delivered: `Sent ${name} to ${id}`,
      late: `Sent ${name} to ${id} too late: its wait is over. Only a later wait for ${name} would receive it`,
      repeated: `${id} has the signal ${name} already, so nothing was changed`,
      ended: `${id} has ended, so nothing was changed`,
    };
    print(texts[outcome], { id, signal: name, outcome });
    return outcome === "ended" ? FAILED : 0;
  },
});
