/**
 * Keeps previews from running jobs, because hosts give them production's database by default.
 *
 * @module
 */
import { deploymentName } from "./detect.ts";

/** Returns why this deployment may not run jobs, or undefined if it may. */
export function whyNoJobs(timelines: readonly string[]): string | undefined {
  const name = deploymentName();
  if (name === undefined || timelines.includes(name)) return undefined;
  return (
    `This deployment (${name}) runs no jobs, because it may share production's database. ` +
    `If it has its own, add "${name}" to the option timelines of createJobs`
  );
}
