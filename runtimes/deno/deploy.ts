/**
 * A drain that follows Deno Deploy's rules for crons.
 *
 * @module
 */
import process from "node:process";
import * as v from "valibot";
import type { Broker } from "../../src/broker.ts";
import type { WorkerDefinition } from "../../src/define/worker.ts";
import type { Platform } from "../../src/platform.ts";
import { callable, validateValue } from "../../src/util/validate.ts";
import { type DrainDeps, type DrainReport, drain } from "../../src/worker/drain/drain.ts";
import { denoPlatform } from "../platform/deno.ts";
import { denoDeployLimits } from "../platform/process/deno_limits.ts";

export interface DeployDrainOptions extends Omit<DrainDeps, "broker" | "platform" | "signal"> {
  /** Connects to the broker for one drain, which closes it. */
  readonly broker: (platform: Platform) => Broker | Promise<Broker>;
  /**
   * The values of `DENO_TIMELINE` that may run jobs, such as `"git-branch/staging"`. Deploy runs crons on
   * every branch, so add only those with a store of their own. Default `["production"]`.
   */
  readonly timelines?: readonly string[];
}

const TIMELINES = v.array(v.string("a timeline's name"), "a list of timelines");

/**
 * Drains a worker's queues for up to 50 seconds. After SIGINT it settles its jobs before Deploy kills the
 * process. It also runs outside of Deploy, with `--allow-env=DENO_TIMELINE`.
 *
 * @returns the report, or undefined on a timeline that may not run jobs.
 */
export async function drainOnDeploy(
  definition: WorkerDefinition,
  options: DeployDrainOptions,
): Promise<DrainReport | undefined> {
  const { broker: connect, timelines = ["production"], ...others } = options;
  validateValue("broker", callable(), connect, "to drain on Deno Deploy");
  validateValue("timelines", TIMELINES, timelines, "to drain on Deno Deploy");
  const timeline = process.env.DENO_TIMELINE;
  if (timeline && !timelines.includes(timeline)) return undefined;

  const platform = denoPlatform({ limits: denoDeployLimits() });
  const broker = await connect(platform);
  const stop = new AbortController();
  const forget = platform.onStop((reason) => stop.abort(reason));
  try {
    return await drain(withQuickStop(definition), { ...others, broker, platform, signal: stop.signal });
  } finally {
    forget();
    await broker.close();
  }
}

/** Returns a worker that stops within 4 seconds. Deploy sends SIGKILL 5 seconds after SIGINT. */
export function withQuickStop(definition: WorkerDefinition): WorkerDefinition {
  return {
    ...definition,
    graceMs: Math.min(definition.graceMs, 2_000),
    abortWaitMs: Math.min(definition.abortWaitMs, 500),
    settleWaitMs: Math.min(definition.settleWaitMs, 1_500),
  };
}
