/**
 * Cloudflare's limits of one invocation, by plan and by what started it.
 *
 * @module
 */
import { InvalidOptionError } from "../../../src/errors.ts";
import type { PlatformLimits } from "../../../src/platform.ts";
import { assertKnownFields } from "../../../src/util/validate.ts";

/** The account's plan. */
export type WorkersPlan = "free" | "paid";

/**
 * The trigger of an invocation: an HTTP request (or a call by another Worker), a cron, a Durable Object's
 * alarm, or a batch of Cloudflare Queues.
 */
export type WorkersTrigger = "request" | "cron" | "alarm" | "queue";

const MINUTE_MS = 60_000;

// From Cloudflare's limits page, "Duration". A request has no limit while its caller is connected, but
// callers and proxies give up after about 100 seconds without a response.
const WALL_MS: Readonly<Record<WorkersTrigger, number>> = {
  request: MINUTE_MS,
  cron: 15 * MINUTE_MS,
  alarm: 15 * MINUTE_MS,
  queue: 15 * MINUTE_MS,
};

/** The time for a response that keeps sending. Each new one costs a stream three more calls of its object. */
export const STREAM_MS = 14 * MINUTE_MS;

// From the same page, "Account plan limits" and "CPU time". On the paid plan `limits.cpu_ms` in wrangler.toml
// raises the CPU time to up to 5 minutes, and to 15 for a cron that runs once an hour or less often.
const BY_PLAN: Readonly<Record<WorkersPlan, Omit<PlatformLimits, "wallMs">>> = {
  free: { cpuMs: 10, requests: 50, connections: 6 },
  paid: { cpuMs: 30_000, requests: 10_000, connections: 6 },
};

/** From the limits of Durable Objects, which name no exception for the free plan. */
const OBJECT_CPU_MS = 30_000;

/**
 * Returns the limits of one invocation.
 *
 * @param own replaces some of them, for example if your account has others.
 * @throws {InvalidOptionError} if the plan or a limit is unknown, or a limit is not a whole number above 0.
 */
export function workersLimits(
  plan: WorkersPlan,
  trigger: WorkersTrigger,
  own: Partial<PlatformLimits> = {},
): PlatformLimits {
  const byPlan = BY_PLAN[plan];
  if (byPlan === undefined) refuse("plan", String(plan), 'Use "free" or "paid"');
  const cpuMs = trigger === "alarm" ? OBJECT_CPU_MS : byPlan.cpuMs;
  const limits = { wallMs: WALL_MS[trigger], ...byPlan, cpuMs };
  assertKnownFields("set the limits of a Worker", own, new Set(Object.keys(limits)));
  for (const [field, value] of Object.entries(own)) {
    if (value === undefined) continue;
    if (!Number.isSafeInteger(value) || value < 1)
      refuse(field, String(value), "Use a whole number, 1 or more");
    limits[field as keyof PlatformLimits] = value;
  }
  return Object.freeze(limits);
}

function refuse(field: string, value: string, fix: string): never {
  throw new InvalidOptionError(
    `Cannot set the limits of a Worker: ${field} is ${value.slice(0, 60)}. ${fix}`,
  );
}
