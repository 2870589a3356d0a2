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
 * @param othersUntil Other callers' holds of the same jobs are replaced too, if they end by this time.
 */
export async function setHold({ queue, platform }: FullTarget, hold: Hold, othersUntil = 0): Promise<void> {
  await changePauses({ queue, platform, send: (_, call) => call() }, (pauses) => {
    const isReplaced = ({ of, by, until }: Hold): boolean =>
      of === hold.of && (by === hold.by || until <= othersUntil);
    const { holds } = pauses;
    pauses.holds = [...holds.filter((one) => !isReplaced(one)), { ...holds.find(isReplaced), ...hold }];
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
