/**
 * The jobs of a chaos run with signals and children. A family is a parent with its descendants.
 *
 * @module
 */
import { queue } from "../../../../src/mod.ts";

/** A child returns its path, fails, or waits until it is cancelled. */
export type Role = "returns" | "fails" | "hangs";

export interface Child {
  /** Names its call of `run.invoke` within the whole run. */
  readonly path: string;
  readonly role: Role;
  /** How many generations pass the role on. */
  readonly depth: number;
}

export const parents = queue<readonly Child[]>("parents");
export const children = queue<Child>("children");

/** Returns the note that a parent has to write at its end. */
export function expectedEnd(id: string, family: readonly Child[]): string {
  const answers = family.map(({ path, role, depth }) =>
    role === "returns" ? path + "+".repeat(depth) : role === "fails" ? "failed" : "cancelled",
  );
  return `${id}=${[`${id}:first`, ...answers, `${id}:last`]}`;
}
