/**
 * `dead`: shows dead letters.
 *
 * @module
 */
import { PEEK_FLAGS, peekAt } from "../output/peeking.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "dead",
  summary: "Show dead letters and why they failed",
  about:
    "The oldest comes first, or with --newest the newest. `redrive` runs dead letters again, and `clear --state failed` deletes them.",
  isForWholeQueue: true,
  printsJsonLines: true,
  flags: { ...PEEK_FLAGS, newest: { kind: "switch", help: "show the newest first" } },
  run: (at, { flags }) => peekAt("dead", at, flags),
});
