/**
 * `runs`: lists the runs of all workflows, and acts on those that match.
 *
 * @module
 */

import type { BulkAction, RunFilter } from "../../../src/job/list/types.ts";
import { ACTS_ON } from "../../../src/job/list/types.ts";
import { CURSOR } from "../../../src/workflow/list/list.ts";
import { defineCommand, FAILED_HELP } from "../command.ts";
import { confirmingWords } from "../input/confirming_words.ts";
import { checkFlag, type Flags, type FlagValues, UsageError } from "../input/flags.ts";
import { shellWord } from "../output/printable.ts";
import { QUEUE_FLAGS } from "../queue_command.ts";
import { act, countRuns, printPlan } from "../runs/action.ts";
import { FILTER_FLAGS, isRelative, readFilter } from "../runs/filter.ts";
import { printFailures, printRuns } from "../runs/list.ts";
import { queueReports } from "../store/queue_reports.ts";
import { withStore } from "../store/with_store.ts";

const DEFAULT_LIMIT = 20;

const FLAGS = {
  ...FILTER_FLAGS,
  limit: { kind: "count", unit: "runs", least: 1, help: `maximum number of runs (default ${DEFAULT_LIMIT})` },
  cursor: { kind: "text", value: "CURSOR", help: "go on where the last list ended" },
  failures: { kind: "switch", help: "count the failed and blocked runs by step and error" },
  action: { kind: "choice", of: Object.keys(ACTS_ON), help: "count the runs that this action would change" },
  yes: { kind: "switch", help: "carry out the action" },
  ...QUEUE_FLAGS,
} as const satisfies Flags;

type Given = FlagValues<typeof FLAGS>;

export default defineCommand({
  name: "runs",
  args: "[QUEUE…]",
  summary: "Find runs of workflows, and act on them",
  about: `Lists the runs that match all flags, newest first. WHEN is a duration ago such as 2h, a day in UTC, an ISO time
with its zone, or Unix milliseconds.

--action changes nothing without --yes. It prints how many runs it would change, and the command that does so.`,
  exits: {
    0: "success",
    1: `the action was refused for a run, a cancel may have left work, or the command ${FAILED_HELP}`,
  },
  flags: FLAGS,
  inEveryPartition: ({ flags }) => flags.cursor === undefined,
  async run(context, { flags, positionals: queues }) {
    const now = context.platform.wallNow();
    const filter = readFilter(flags, now);
    const action = flags.action as BulkAction | undefined;
    checkMode(flags);
    checkFlag("cursor", CURSOR, flags.cursor);
    if (action !== undefined) checkAction(action, flags, filter, queues, now);
    return await withStore(context, flags, { names: queues, ifAbsent: "listDeclared" }, async (store) => {
      // The API itself checks only a single name.
      if (store.named.length > 1) await queueReports(store.call, store.named);
      const at = { store, io: context.io, json: flags.json };
      if (action === undefined) {
        if (flags.failures) await printFailures(at, filter);
        else await printRuns(at, filter, flags.limit ?? DEFAULT_LIMIT, flags.cursor);
        return 0;
      }
      const counted = await countRuns(at, action, filter);
      if (flags.yes) return await act(at, action, counted);
      const words = confirmingWords(queues, flags, counted.filter).map(shellWord);
      printPlan(at, action, counted, `${context.shell.start.any} runs ${words.join(" ")}`);
      return 0;
    });
  },
});

function checkMode({ action, yes, failures, limit, cursor }: Given): void {
  if (yes && action === undefined) throw new UsageError("--yes needs --action");
  if (failures && action !== undefined) throw new UsageError("Use either --failures or --action, not both");
  if ((failures || action !== undefined) && (limit ?? cursor) !== undefined) {
    const mode = failures ? "--failures" : "--action";
    throw new UsageError(`${mode} covers all runs that match. Remove --limit and --cursor`);
  }
}

function checkAction(
  action: BulkAction,
  flags: Given,
  filter: RunFilter,
  queues: readonly string[],
  now: number,
) {
  if (queues.length === 0 && Object.values(filter).every((value) => value === undefined))
    throw new UsageError("--action needs a QUEUE or a filter, such as --state or --tag");
  const { state, until = 0 } = filter;
  if (state !== undefined && !ACTS_ON[action].includes(state))
    throw new UsageError(`Cannot ${action} runs that are ${state}. Use one of ${ACTS_ON[action].join(", ")}`);
  if (action === "restart" && flags.yes && (!flags.until || isRelative(flags.until) || until > now)) {
    throw new UsageError(
      "restart needs --until with a fixed time in the past, so that repeating the command restarts no run twice. " +
        "Leave out --yes to get such a command",
    );
  }
}
