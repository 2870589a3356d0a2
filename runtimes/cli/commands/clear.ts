import { counted } from "../../../src/util/counted.ts";
import { UsageError } from "../input/flags.ts";
import { shownState, storedState } from "../output/states.ts";
import { defineQueueCommand } from "../queue_command.ts";

const STATES = ["ready", "delayed", "dead", "done"] as const;
const NAMES = STATES.map(shownState);

export default defineQueueCommand({
  name: "clear",
  needs: "--state STATE",
  summary: "Delete all jobs of a state",
  about:
    "Deleted jobs cannot be restored, and the steps of a run are not undone. Running jobs are not affected.",
  isForWholeQueue: true,
  flags: {
    state: {
      kind: "list",
      value: NAMES.join("|"),
      of: [...NAMES, "dead"],
      help: "the jobs to delete",
    },
  },
  check({ flags }) {
    if (flags.state.length > 0) return;
    throw new UsageError(`Missing --state: expected one of ${NAMES.join(", ")}`);
  },
  async run({ queue, showingProgress, print }, { flags }) {
    const states = STATES.filter((state) => flags.state.map(storedState).includes(state));
    const cleared = await showingProgress(
      () => queue.clear(states),
      ({ ready, delayed, failed }) =>
        states.reduce((sum, state) => sum + { ready, delayed, dead: failed, done: 0 }[state], 0),
    );
    print(`Deleted ${counted(cleared, "job")}`, { cleared });
    return 0;
  },
});
