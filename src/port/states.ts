/**
 * The one order of states. Of several jobs with one id, a broker takes the job whose state comes first.
 *
 * @module
 */

export const UNFINISHED = ["held", "ready", "delayed"] as const;
export const NOT_DONE = [...UNFINISHED, "dead"] as const;
export const ALL_STATES = [...NOT_DONE, "done"] as const;

export function isUnfinished(state: string | undefined): boolean {
  return UNFINISHED.some((one) => one === state);
}
