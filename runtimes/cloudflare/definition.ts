/**
 * The option `definition` of `queueObject` and `createQueueHandler`.
 *
 * @module
 */

import type { WorkerDefinition } from "../../src/define/worker.ts";
import { InvalidOptionError } from "../../src/errors.ts";

/** `jobs.worker`, or what it returns. */
export type DefinitionSource = WorkerDefinition | (() => WorkerDefinition);

/** @throws {InvalidOptionError} if the source is neither. */
export function definitionOf(source: DefinitionSource): WorkerDefinition {
  const definition = typeof source === "function" ? source() : source;
  if (definition?.kind === "eddy-worker") return definition;
  throw new InvalidOptionError("Invalid definition: expected jobs.worker");
}
