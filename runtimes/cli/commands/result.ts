import { FAILED_HELP } from "../command.ts";
import { ONE_ID } from "../one_job.ts";
import { printableJson } from "../output/printable.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...ONE_ID,
  name: "result",
  summary: "Wait for a job's end, and print its result",
  about: "Prints the result as JSON. The handler of a plain job needs the option keepDone.",
  exits: {
    1: `the job is unknown, failed, cancelled, expired or not done in time, or the command ${FAILED_HELP}`,
  },
  flags: { timeout: { kind: "duration", help: "how long to wait, such as 90s or 10m (default 30s)" } },
  async run({ queue, print }, { flags: { timeout = 30_000 }, rest: [id = ""] }) {
    const result = await queue.result(id, timeout);
    print(printableJson(result), { id, result });
    return 0;
  },
});
