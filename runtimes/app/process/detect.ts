/**
 * Finds out which runtime and which host a process is on.
 *
 * @module
 */
import type { Platform, PlatformLimits } from "../../../src/platform.ts";
import { openSqlite as openBunSqlite } from "../../brokers/bun_sqlite.ts";
import { openSqlite } from "../../brokers/node_sqlite.ts";
import { type OpenBroker, openBrokerWith } from "../../brokers/open.ts";
import { bunPlatform } from "../../platform/bun.ts";
import { denoPlatform } from "../../platform/deno.ts";
import { nodePlatform } from "../../platform/node.ts";
import { hostVariable, isOnSupabase } from "../../platform/process/deployment.ts";
import { DRAIN_MS } from "../host.ts";
import { commandHooks } from "./command_hooks.ts";

interface Invocation {
  waitUntil?(work: Promise<unknown>): void;
}

interface Globals {
  readonly Deno?: unknown;
  readonly EdgeRuntime?: Invocation;
  readonly Netlify?: {
    readonly context?: (Invocation & { readonly deploy?: { readonly context?: string } }) | null;
  };
  readonly [context: symbol]: { get?(): Invocation | undefined } | undefined;
}

const globals = globalThis as unknown as Globals;

export function detectRuntime(): { readonly platform: Platform; readonly openBroker: OpenBroker } {
  const isBun = "Bun" in globalThis;
  const platform = isBun ? bunPlatform() : globals.Deno ? denoPlatform() : nodePlatform();
  return {
    platform: { ...platform, limits: { ...platform.limits, ...hostLimits() } },
    openBroker: openBrokerWith(isBun ? openBunSqlite : openSqlite),
  };
}

function hostLimits(): Partial<PlatformLimits> {
  // Supabase sends an instance requests until it has used one second of CPU time, and kills it at two.
  if (isOnSupabase()) return { cpuMs: 1_000 };
  // A function cannot read its `maxDuration`, so Eddy assumes the same time as for a drain.
  return hostVariable("VERCEL_REGION") ? { wallMs: DRAIN_MS } : {};
}

/** Returns the host's name for this deployment, such as `preview`. Undefined on other machines. */
export function deploymentName(): string | undefined {
  const name =
    hostVariable("VERCEL_TARGET_ENV") ??
    hostVariable("VERCEL_ENV") ??
    globals.Netlify?.context?.deploy?.context;
  const isLocal = name === "development" || name === "dev";
  return hostVariable("DENO_TIMELINE") ?? (isLocal ? undefined : name);
}

/** The invocations that wait for a drain. Its jobs have no request's context, so they use one of these. */
const waiting = new Map<Promise<unknown>, Invocation>();

/** Asks a serverless host, or `eddy serve`, to keep running until the work is done. */
export function waitUntil(work: Promise<unknown>): boolean {
  const invocations = [
    globals[Symbol.for("@next/request-context")]?.get?.(),
    globals[Symbol.for("@vercel/request-context")]?.get?.(),
    globals.Netlify?.context,
    globals.EdgeRuntime,
    commandHooks().server,
  ];
  const current = invocations.find((one) => one?.waitUntil) ?? [...waiting.values()].at(-1);
  if (current === undefined) return false;
  const forget = (): boolean => waiting.delete(work);
  waiting.set(work, current);
  work.then(forget, forget);
  current.waitUntil?.(work);
  return true;
}
