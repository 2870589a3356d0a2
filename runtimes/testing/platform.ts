/**
 * The platform of tests. Its clock is the real one, plus the time that a test has skipped.
 *
 * @module
 */
import type { Platform } from "../../src/platform.ts";
import { containRejections } from "../platform/process/contain_rejections.ts";
import { asyncContext } from "../platform/shared/async_context.ts";
import { registerBuffer } from "../platform/shared/buffer_class.ts";
import { emptyContext } from "../platform/shared/empty_context.ts";
import { setTimer } from "../platform/shared/long_timer.ts";
import { registerProxyCheck } from "../platform/shared/proxy_check.ts";

/** Not every runtime has it. */
const { setImmediate } = globalThis as { setImmediate?: (fn: () => void) => unknown };

export function testPlatform(skippedMs: () => number, wallStart: number = Date.now()): Platform {
  registerBuffer();
  registerProxyCheck();
  const endless = Number.POSITIVE_INFINITY;
  // The two clocks move together, so that differences between their times are exact.
  const startedAt = wallStart - performance.now();
  return {
    name: "testing",
    now: () => performance.now() + skippedMs(),
    wallNow: () => startedAt + performance.now() + skippedMs(),
    setTimer,
    defer: setImmediate && ((fn) => void setImmediate(fn)),
    random: () => Math.random(),
    randomId: () => crypto.randomUUID(),
    fetch: (input, init) => fetch(input, init),
    openWebSocket: (url) => new WebSocket(url),
    keepAlive: () => {},
    onStop: () => () => {},
    limits: { wallMs: endless, cpuMs: endless, requests: endless, connections: endless },
    asyncContext,
    emptyContext,
    containRejections: setImmediate && containRejections(setImmediate),
    clockStopsDuringCpu: false,
  };
}
