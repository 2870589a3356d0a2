/**
 * Keeps code that is not deployed from running or changing production's jobs. Hosts give previews that
 * database by default.
 *
 * @module
 */
import { CHECKING } from "../../brokers/checking.ts";
import { deploymentName } from "./detect.ts";

/** Returns why this deployment may not run jobs, or undefined if it may. */
export function whyNoJobs(timelines: readonly string[]): string | undefined {
  if (CHECKING in globalThis)
    return "This file starts a worker or a drain, but no jobs run during eddy check";
  return whyNoChanges(timelines);
}

/** Returns why this deployment may not add or change jobs, or undefined if it is among the timelines. */
export function whyNoChanges(timelines: readonly string[]): string | undefined {
  const name = deploymentName();
  if (name === undefined || timelines.includes(name)) return undefined;
  return (
    `This deployment (${name}) runs no jobs, and enqueues or changes none, ` +
    "because it may share production's database. " +
    `If it has its own database, add "${name}" to the option timelines of createJobs`
  );
}
