import { FAILED_HELP } from "../command.ts";
import { ONE_ID } from "../one_job.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  ...ONE_ID,
  name: "restart",
  summary: "Start a run of a workflow again",
  about: `The run must have ended or be blocked. Its steps run again with new idempotency keys, and are not undone first.`,
  exits: { 1: `the run is unknown or cannot be restarted, or the command ${FAILED_HELP}` },
  flags: {
    from: {
      kind: "text",
      value: "CALL",
      help: "begin with this call, as `job` names it (default: the beginning)",
    },
  },
  async run({ queue, print }, { flags: { from }, rest: [id = ""] }) {
    const was = await queue.control(id, "restart", from);
    const place = from === undefined ? "its beginning" : `"${from}"`;
    print(`Restarted ${id} from ${place}. It was ${was}`, { id, was, from });
    return 0;
  },
});
