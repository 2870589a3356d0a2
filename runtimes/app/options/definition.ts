/**
 * Applies the options of `createJobs` to a worker's definition.
 *
 * @module
 */
import type { CreateContext } from "../../../src/define/context.ts";
import type { QueueRef } from "../../../src/define/enqueue_options.ts";
import type { WorkerOptions } from "../../../src/define/options.ts";
import { resolveWorker, type WorkerDefinition } from "../../../src/define/worker.ts";
import { InvalidOptionError } from "../../../src/errors.ts";
import type { AppHeaders } from "./headers.ts";

interface AppOptions {
  readonly createContext?: CreateContext | undefined;
  readonly headers?: AppHeaders | undefined;
  readonly onFailure?: QueueRef | undefined;
}

/** Holds the app's headers in its definition, for the enqueues of a test worker. */
export const DEFINITION_HEADERS: unique symbol = Symbol("headers");

export function withApp(
  definition: WorkerDefinition,
  { createContext, headers, onFailure }: AppOptions,
): WorkerDefinition {
  if ((createContext ?? headers ?? onFailure) === undefined) return definition;
  // Otherwise the failure of a failure job could come back to its queue, without end.
  const spared = new Set([onFailure?.name]);
  for (const name of spared)
    spared.add(definition.queues.find(({ handler }) => handler.queue.name === name)?.options.onFailure?.name);
  const queues = definition.queues.map(({ handler, options }) => ({
    handler,
    options: {
      ...(onFailure && !spared.has(handler.queue.name) && { onFailure }),
      ...options,
      ...(createContext && { createContext }),
      ...(headers && { inheritsHeaders: true, headersFrom: headers.from }),
    },
  }));
  const own = headers && { around: headers.around(definition.around), [DEFINITION_HEADERS]: headers };
  return { ...definition, queues, ...own };
}

/** Adds the options that `createJobs` has got beside a whole definition. */
export function withOptions(definition: WorkerDefinition, options: WorkerOptions): WorkerDefinition {
  const names = Object.entries(options).flatMap(([name, value]) =>
    value === undefined ? [] : ((name === "grace" ? "graceMs" : name) as keyof WorkerDefinition),
  );
  if (names.length === 0) return definition;
  const twice = (["log", "around", "schedules"] as const).find((name) => options[name] && definition[name]);
  if (twice) throw new InvalidOptionError(`Pass ${twice} to createJobs or to defineWorker, not to both`);
  const checked = resolveWorker({ queues: definition.queues.map(({ handler }) => handler), ...options });
  return { ...definition, ...Object.fromEntries(names.map((name) => [name, checked[name]])) };
}
