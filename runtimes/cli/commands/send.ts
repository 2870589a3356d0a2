/**
 * `send`: sends a message to a run.
 *
 * @module
 */
import { FAILED, FAILED_HELP } from "../command.ts";
import { UsageError } from "../input/flags.ts";
import { NAMED_VALUE, parseValue } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...NAMED_VALUE,
  name: "send",
  summary: "Send a message to a run",
  about: `The run's receive(NAME) returns VALUE, which is JSON (default true).
Messages wait in the run's inbox, and it receives them in order.`,
  exits: { 1: `the run is unknown or has ended, its inbox is full, or the command ${FAILED_HELP}` },
  flags: {
    id: { kind: "text", value: "ID", help: "the message's own id: the run receives it only once" },
    start: { kind: "text", value: "BODY", help: "if there is no such run, start it with this JSON" },
    again: { kind: "switch", help: "with --start: if the run ends without the message, start the next one" },
    keep: { kind: "duration", help: "if there is no such run, keep the message for this long" },
  },
  makes: ({ flags }) => (flags.start ?? flags.keep) !== undefined,
  check({ rest, flags }) {
    NAMED_VALUE.check({ rest });
    parseValue(flags.start, "--start");
    if (flags.again && flags.start === undefined) throw new UsageError("--again needs --start");
    if (flags.start && flags.keep) throw new UsageError("Use either --start or --keep, not both");
  },
  async run({ queue, print }, { flags, rest: [id = "", name = "", value] }) {
    const start =
      flags.start === undefined
        ? undefined
        : { body: parseValue(flags.start), again: flags.again || undefined };
    const outcome = await queue.send(id, name, parseValue(value), { id: flags.id, start, keep: flags.keep });
    const texts = {
      delivered: `Sent ${name} to ${id}`,
      started: `Started ${id} with ${name}`,
      kept: `Kept ${name} for ${id}, which does not exist yet`,
      ended: `${id} has ended, so nothing was changed`,
    };
    print(texts[outcome], { id, message: name, outcome });
    return outcome === "ended" ? FAILED : 0;
  },
});
