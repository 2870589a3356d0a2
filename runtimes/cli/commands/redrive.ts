/**
 * `redrive`: makes dead letters ready again.
 *
 * @module
 */
import { MAX_REDRIVEN, type RefusedRun } from "../../../src/producer/redrive.ts";
import { counted } from "../../../src/util/counted.ts";
import { FAILED_HELP } from "../command.ts";
import { UsageError } from "../input/flags.ts";
import { printable } from "../output/printable.ts";
import { defineQueueCommand } from "../queue_command.ts";

export default defineQueueCommand({
  name: "redrive",
  rest: "[ID…]",
  summary: "Run dead letters again",
  about: `Makes the dead letters with these IDs ready again, or the oldest ones. Their attempts start again from 0.
A run that started anything after its failure, such as an undo, stays a dead letter and is named on standard error.
Use \`restart\` for it.`,
  exits: { 1: `an ID is not a dead letter, a run is refused, or the command ${FAILED_HELP}` },
  isForWholeQueue: true,
  flags: {
    limit: {
      kind: "count",
      unit: "jobs",
      least: 1,
      help: `maximum number of dead letters if no ID is given (default ${MAX_REDRIVEN})`,
    },
  },
  check({ flags, rest }) {
    if (rest.includes("")) throw new UsageError("Invalid ID: it is empty");
    if (rest.length === 0 || flags.limit === undefined) return;
    throw new UsageError("Use either --limit or IDs, not both");
  },
  async run({ queue, io, showingProgress, print }, { flags, rest }) {
    const report = (refused: readonly RefusedRun[] = []): void => {
      for (const { id, reason } of refused)
        io.err(printable(`Cannot resume run ${id}: ${reason}. Use restart`));
    };
    if (rest.length === 0) {
      const limit = flags.limit ?? MAX_REDRIVEN;
      const { redriven, refused } = await showingProgress(
        () => queue.redriveOldest(limit),
        (counts) => counts.failed,
        limit,
      );
      report(refused);
      print(`Redrove ${counted(redriven, "job")}`, { redriven, refused });
      return refused ? 1 : 0;
    }
    const { redriven, absent, refused } = await queue.redrive(rest);
    for (const id of absent) io.err(`"${printable(id)}" is not a dead letter`);
    report(refused);
    print(`Redrove ${counted(redriven, "job")}`, { redriven, absent, refused });
    return absent.length > 0 || refused ? 1 : 0;
  },
});
