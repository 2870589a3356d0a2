/**
 * The Platform for Cloudflare Workers. Each invocation has its own.
 *
 * @module
 */

import type { StreamingPlatform } from "../../src/job/streams/follow.ts";
import type { Platform, PlatformLimits } from "../../src/platform.ts";
import { isLoopbackHost } from "../../src/util/loopback.ts";
import type { InvocationContext } from "../cloudflare/types.ts";
import { consoleLog } from "./cloudflare/console_log.ts";
import { envContext, onlyBindings } from "./cloudflare/env_context.ts";
import { STREAM_MS, type WorkersPlan, type WorkersTrigger, workersLimits } from "./cloudflare/limits.ts";
import { requestMeter } from "./cloudflare/request_meter.ts";
import { registerBuffer } from "./shared/buffer_class.ts";
import { setTimer } from "./shared/long_timer.ts";
import { registerProxyCheck } from "./shared/proxy_check.ts";

export interface WorkersPlatformOptions {
  /** The invocation's `ctx`. */
  readonly ctx: InvocationContext;
  /** The account's plan. Default `"free"`. */
  readonly plan?: WorkersPlan | undefined;
  /** The trigger of the invocation. Default `"request"`. */
  readonly trigger?: WorkersTrigger | undefined;
  /** Replaces some limits of the plan and trigger. */
  readonly limits?: Partial<PlatformLimits> | undefined;
}

/**
 * Returns the Platform of an invocation.
 *
 * `clockStopsDuringCpu` is true, because in production the clock moves only when there is I/O, which includes
 * timers.
 *
 * @throws {RangeError} if a limit is not a whole number above 0.
 */
export function workersPlatform(options: WorkersPlatformOptions): Platform {
  registerBuffer();
  registerProxyCheck();
  return platformAlone(options);
}

/** Returns the Platform, and registers nothing. During start-up, the user may still register classes. */
export function platformAlone(options: WorkersPlatformOptions): Platform {
  const { ctx, plan = "free", trigger = "request" } = options;
  return Object.freeze<StreamingPlatform>({
    name: "workers",
    now: () => performance.now(),
    wallNow: () => Date.now(),
    setTimer,
    random: () => Math.random(),
    randomId: () => crypto.randomUUID(),
    fetch: (input, init) => fetch(input, init),
    openWebSocket,
    keepAlive: (promise) => keepAlive(ctx, promise),
    // The runtime ends an isolate without notice.
    onStop: () => () => {},
    log: consoleLog,
    limits: workersLimits(plan, trigger, options.limits),
    endsAtWallMs: trigger !== "request",
    streamMs: STREAM_MS,
    requestMeter,
    asyncContext: envContext("step"),
    emptyContext: onlyBindings,
    productionSign,
    clockStopsDuringCpu: true,
  });
}

/** No variable tells a deployed Worker from `wrangler dev`, but their addresses differ. */
function productionSign(request?: Request): string | undefined {
  if (request === undefined || isLoopbackHost(new URL(request.url).hostname)) return undefined;
  return "the request's host is not localhost";
}

/**
 * Since the compatibility date 2026-03-17 binary messages arrive as Blobs by default, which can only be read
 * asynchronously.
 */
function openWebSocket(url: string): WebSocket {
  const socket = new WebSocket(url);
  socket.binaryType = "arraybuffer";
  return socket;
}

function keepAlive(ctx: InvocationContext, promise: Promise<unknown>): void {
  const settled = promise.then(
    () => {},
    () => {},
  );
  try {
    ctx.waitUntil(settled);
  } catch {
    // The invocation has ended already.
  }
}
