/**
 * `groups`: shows groups, or cancels one.
 *
 * @module
 */
import { GROUP_COUNTS } from "../../../src/broker.ts";
import type { GroupDetails } from "../../../src/job/groups/lookup.ts";
import { FAILED_HELP } from "../command.ts";
import { CommandError } from "../input/flags.ts";
import { ONE_ID } from "../one_job.ts";
import { printable } from "../output/printable.ts";
import { table } from "../output/table.ts";
import { defineQueueCommand } from "../queue_command.ts";

const COUNTS = [...GROUP_COUNTS, "unfinished"] as const;

export default defineQueueCommand({
  name: "groups",
  rest: "[ID]",
  summary: "Show the groups that have not ended",
  about: "Shows all groups whose members were enqueued to QUEUE, or the one with this ID.",
  exits: { 1: `the queue has no such group, or the command ${FAILED_HELP}` },
  isForWholeQueue: true,
  flags: { cancel: { kind: "switch", help: "drop the group and its whenDone job; its members go on" } },
  check(args) {
    if (args.flags.cancel || args.rest.length > 0) ONE_ID.check(args);
  },
  async run({ queue, io, print }, { flags, rest: [id] }) {
    const show = (groups: readonly GroupDetails[]) => {
      if (flags.json || groups.length === 0) print(`Queue ${queue.name} has no groups`, { groups });
      else for (const line of linesOf(groups)) io.out(printable(line));
    };
    if (id === undefined) {
      show(await queue.groups());
      return 0;
    }
    const found = flags.cancel ? await queue.cancelGroup(id) : await queue.group(id);
    if (!found) throw new CommandError(`Queue ${queue.name} has no group "${id}". It may have ended`);
    if (found === true) print(`Cancelled group ${id}`, { id });
    else show([found]);
    return 0;
  },
});

function linesOf(groups: readonly GroupDetails[]): string[] {
  const rows = groups.map((group) => [
    [group.id, group.moving && `(moving ${group.moving})`, group.missing && `(${group.missing} not enqueued)`]
      .filter(Boolean)
      .join(" "),
    ...COUNTS.map((name) => group[name]),
    `${group.whenDone.queue} ${group.whenDone.id}`,
  ]);
  return table(["id", ...COUNTS, "whenDone"], rows);
}
