/**
 * `signal`: sends a signal to a job.
 *
 * @module
 */
import { FAILED, FAILED_HELP } from "../command.ts";
import { UsageError } from "../flags.ts";
import { ONE_ID } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "signal",
  rest: "ID NAME [VALUE]",
  summary: "Send a signal to a job",
  about: `The job's waitFor(NAME) returns VALUE, which is JSON (default true).
A job that does not wait yet keeps the signal.
A second signal with the same NAME changes nothing.`,
  exits: { 1: `the job is unknown or has ended, or the command ${FAILED_HELP}` },
  check({ rest }) {
    ONE_ID.check({ rest: rest.slice(0, 1) });
    if (!rest[1]) throw new UsageError("Missing argument: NAME");
    if (rest.length > 3) throw new UsageError("Too many arguments: put quotes around VALUE");
    parseValue(rest[2]);
  },
  async run({ queue, print }, { rest: [id = "", name = "", value] }) {
    const outcome = await queue.signal(id, name, parseValue(value));
    const texts = {
      delivered: `Sent ${name} to ${id}`,
      repeated: `${id} has the signal ${name} already, so nothing was changed`,
      ended: `${id} has ended, so nothing was changed`,
    };
    print(texts[outcome], { id, signal: name, outcome });
    return outcome === "ended" ? FAILED : 0;
  },
});

function parseValue(text = "true"): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw new UsageError(`Invalid VALUE: expected JSON, such as 42, '"yes"' or '{"plan":"pro"}'`);
  }
}
