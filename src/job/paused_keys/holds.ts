/**
 * Holds keep jobs from starting while a cancel looks for them. They are stored beside the paused keys, so
 * they never change a user's pause. Each ends by itself, because its caller may die.
 *
 * @module
 */
import { type Delivery, PARENT_HEADER } from "../../broker.ts";
import { CHILD_HEADER, TAGS_HEADER } from "../../define/checked.ts";
import type { FullTarget } from "../control_target.ts";
import { changePauses } from "./changes.ts";
import type { Hold } from "./store.ts";

/** How long a hold lasts, in milliseconds. A cancel with few requests goes on over several invocations. */
export const HOLD_MS = 300_000;
/** The same for the children of a cancelled run. Nobody releases that hold, and the run may be paused. */
export const CHILDREN_HOLD_MS = 86_400_000;

/**
 * Adds a hold, or replaces its end. An end in the past releases it.
 *
 * @param endsEarlier Also releases the holds of the same jobs that were added before it. The record's order
 *   decides, because the callers' clocks may disagree.
 */
export async function setHold(
  { queue, platform }: FullTarget,
  hold: Hold,
  endsEarlier = false,
): Promise<void> {
  await changePauses({ queue, platform, send: (_, call) => call() }, (pauses) => {
    const { holds } = pauses;
    const own = holds.findIndex(({ of, by }) => of === hold.of && by === hold.by);
    const all = own < 0 ? [...holds, hold] : holds.with(own, { ...holds[own], ...hold });
    pauses.holds = all.filter(({ of }, at) => !(endsEarlier && of === hold.of && at < own));
  });
}

/** Returns the values of `Hold.of` for a job's tags. */
export function tagHoldsOf({ headers }: Pick<Delivery, "headers">): string[] {
  return headers[TAGS_HEADER]?.split(" ").map((tag) => `tag ${tag}`) ?? [];
}

/** Returns the value for a child's parent. The children of a restart have another generation. */
export function parentHoldsOf({ headers }: Pick<Delivery, "headers">): string[] {
  const { [PARENT_HEADER]: parent, [CHILD_HEADER]: generation } = headers;
  return parent === undefined ? [] : [`parent ${parent} ${generation}`];
}
