/**
 * Deno Deploy's limits of one invocation. A Deno process of your own has no limits.
 *
 * @module
 */
import type { PlatformLimits } from "../../../src/platform.ts";
import { refuse, withOwnLimits } from "../shared/own_limits.ts";

/** The account's tier. */
export type DenoDeployTier = "free" | "paid";

// Deno documents no limit. A drain started every minute should end before the next one, and before a proxy
// gives up on its response.
const WALL_MS = 50_000;

/**
 * Returns the limits of one invocation on Deno Deploy, for a drain that is started by a cron or over HTTP.
 *
 * @example
 * ```ts
 * const platform = denoPlatform({ limits: denoDeployLimits() });
 * ```
 *
 * @param tier makes no difference, because neither tier limits the CPU time of a single run.
 * @param own replaces some of them, for example if your account has others.
 * @throws {RangeError} if the tier is unknown, or a limit is not a whole number above 0.
 */
export function denoDeployLimits(
  tier: DenoDeployTier = "free",
  own: Partial<PlatformLimits> = {},
): PlatformLimits {
  if (tier !== "free" && tier !== "paid") refuse("Deno Deploy", "tier", String(tier), 'Use "free" or "paid"');
  const usual: PlatformLimits = {
    wallMs: WALL_MS,
    cpuMs: Number.POSITIVE_INFINITY,
    requests: Number.POSITIVE_INFINITY,
    connections: Number.POSITIVE_INFINITY,
  };
  return withOwnLimits("Deno Deploy", usual, own);
}
