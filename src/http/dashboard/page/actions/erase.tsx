/**
 * Erases all that Eddy stores for a key.
 *
 * @module
 */
import { post } from "../api.ts";
import { firstLine, visible } from "../format.ts";
import { askMany } from "../parts/long_action.tsx";
import { MAY_BE_PARTITION } from "../parts/partition.tsx";
import { cursorSteps } from "./steps.ts";

/** Asks whether to erase a key. The question names no number, because no page shows all that is erased. */
export function eraseKey(key: string): void {
  askMany(() => ({
    title: `Erase all data of ${firstLine(key, 40)}?`,
    text: (
      <>
        <p>
          This stops all work with <strong>the key “{visible(key)}”</strong>, and lets its undos run. Then it
          removes the key's jobs, results, runs, messages, schedules and alerts, and its limit and pause.
        </p>
        <p>
          It covers every queue of this {MAY_BE_PARTITION ? "partition" : "app"}, whatever the list shows.{" "}
          <strong>This cannot be undone.</strong>
        </p>
        <p>It cannot reach jobs that never got the key, logs, or the broker's backups and free disk space.</p>
      </>
    ),
    verb: "Erase all data",
    isDangerous: true,
    noun: "item",
    outcome: "erased",
    refusedOutcome: "kept",
    step: cursorSteps((cursor) => post("v1/erase", { key, cursor })),
    ifIncomplete: "The erase is incomplete. Erase again when the key's remaining work has ended.",
    repeatVerb: "Erase again",
  }));
}
