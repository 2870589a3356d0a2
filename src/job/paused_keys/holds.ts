/**
 * Holds keep jobs from starting while a cancel looks for them. They are stored beside the paused keys, so
 * they never change a user's pause. Each ends by itself, because its caller may die.
 *
 * @module
 */
import { type Delivery, offers, PARENT_HEADER } from "../../broker.ts";
import { CHILD_HEADER, TAGS_HEADER } from "../../define/checked.ts";
import type { ControlTarget } from "../control_target.ts";
import { isRun } from "../saved.ts";
import { changePauses } from "./changes.ts";
import type { Hold } from "./store.ts";

/** How long a hold lasts, in milliseconds. A cancel with few requests goes on over several invocations. */
export const HOLD_MS = 300_000;

/** Adds a hold, or replaces its end. An end in the past releases it. Does nothing without records. */
export async function setHold({ queue, platform }: ControlTarget, hold: Hold): Promise<void> {
  if (!offers(queue, "records")) return;
  await changePauses({ queue, platform, send: (_, call) => call() }, (pauses) => {
    pauses.holds = [...pauses.holds.filter(({ of, by }) => of !== hold.of || by !== hold.by), hold];
  });
}

/** Returns the values of `Hold.of` that apply to a job, except that for its key. */
export function holdNamesOf(job: Pick<Delivery, "headers" | "saved">): string[] {
  const { [TAGS_HEADER]: tags, [PARENT_HEADER]: parent, [CHILD_HEADER]: generation } = job.headers;
  const names = tags?.split(" ").map((tag) => `tag ${tag}`) ?? [];
  // Nobody releases the hold of a parent. So it spares children with work to undo, and those of a restart.
  return parent === undefined || isRun(job) ? names : [...names, `parent ${parent} ${generation}`];
}
