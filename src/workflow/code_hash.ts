/**
 * Tells whether a workflow's function has changed. It cannot see the helpers that the function calls.
 *
 * @module
 */
import type { Workflow } from "../define/workflow.ts";
import { hashOf } from "../util/hash.ts";

const hashes = new WeakMap<Workflow, string>();

export function hashOfCode(workflow: Workflow): string {
  const hash = hashes.get(workflow) ?? hashOf(`${workflow.allowsReads} ${workflow.fn}`);
  hashes.set(workflow, hash);
  return hash;
}
