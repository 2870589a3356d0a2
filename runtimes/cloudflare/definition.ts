/**
 * The worker of an invocation.
 *
 * @module
 */

import type { WorkerDefinition } from "../../src/define/worker.ts";
import { InvalidOptionError } from "../../src/errors.ts";

/** A worker, or a function from the Worker's bindings to one. The default export of a worker file fits. */
export type DefinitionSource<Env> = WorkerDefinition | ((env: Env) => WorkerDefinition);

/**
 * Returns the worker for these bindings.
 *
 * @throws {TypeError} if it is not a worker.
 */
export function definitionOf<Env>(source: DefinitionSource<Env>, env: Env): WorkerDefinition {
  const definition = typeof source === "function" ? source(env) : source;
  if (definition?.kind === "eddy-worker") return definition;
  throw new InvalidOptionError(
    "Invalid definition: expected a worker's definition, or a function that returns it at once. Import it from the worker's file",
  );
}
