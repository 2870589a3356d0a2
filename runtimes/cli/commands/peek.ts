/**
 * `peek`: shows jobs without claiming them.
 *
 * @module
 */
import { PEEK_FLAGS, peekAt } from "../output/peeking.ts";
import { storedState } from "../output/states.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "peek",
  summary: "Show jobs without claiming them",
  about:
    "The job that would be claimed first comes first. Jobs that sleep, wait or retry are among the delayed ones.",
  isForWholeQueue: true,
  printsJsonLines: true,
  flags: {
    state: {
      kind: "choice",
      of: ["ready", "delayed", "running", "failed", "done"],
      alsoTakes: ["held", "dead"],
      default: "ready",
      help: "the jobs to show",
    },
    ...PEEK_FLAGS,
  },
  run: (at, { flags }) => peekAt(storedState(flags.state), at, flags),
});
