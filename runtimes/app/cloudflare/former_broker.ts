/**
 * Stops the schedules in a queue's Durable Object once the Worker has another broker. The object's alarm
 * outlasts that deploy, so both brokers would run each occurrence.
 *
 * @module
 */
import { OBJECT_BROKER } from "../../../adapters/sqlite/connection/durable_object_driver.ts";
import type { WorkerDefinition } from "../../../src/define/worker.ts";
import type { Platform } from "../../../src/platform.ts";
import type { WorkersHost } from "./host.ts";

const SKIP_REASON =
  "Skipped an occurrence: the schedule is in a Durable Object, but this Worker now has another broker. " +
  "Set it again with jobs.schedules.set. docs/recipes/moving.md says how to remove this copy";

/**
 * Returns the worker for an object that only these hosts could still use. If none does, the object removes
 * its declared schedules. It has the only copy of those set at run time, so it keeps and skips them.
 */
export function withSchedulesWhileUsed(
  definition: WorkerDefinition,
  hosts: readonly WorkersHost[],
): WorkerDefinition {
  const { schedules } = definition;
  if (schedules === undefined) return definition;
  const undeclared = schedules.withoutDeclared();
  let uses: (boolean | undefined)[] | undefined;
  const keep: typeof schedules.keep = async (queue, context, requestTimeoutMs) => {
    if (uses === undefined || uses.includes(undefined))
      uses = await Promise.all(hosts.map((host) => usesObjects(host, context.platform)));
    return uses.every((one) => one === false)
      ? await undeclared.keep(queue, { ...context, skipReason: SKIP_REASON }, requestTimeoutMs)
      : await schedules.keep(queue, context, requestTimeoutMs);
  };
  return { ...definition, schedules: { ...schedules, keep } };
}

/** Returns undefined if the host has no usable broker, which its own invocations report. */
async function usesObjects({ options }: WorkersHost, platform: Platform): Promise<boolean | undefined> {
  try {
    const broker = await options.broker(platform);
    platform.keepAlive(broker.close());
    return broker.name === OBJECT_BROKER;
  } catch {
    return undefined;
  }
}
