/**
 * The runtime's features that a contender needs, so that the same one runs on Bun, Deno and Node.
 *
 * @module
 */
import { setImmediate } from "node:timers";
import type { Platform } from "../../src/mod.ts";

/** Deno's garbage collector, if it was started with `--v8-flags=--expose-gc`. */
const scope = globalThis as {
  readonly Bun?: unknown;
  readonly Deno?: unknown;
  readonly gc?: (options: { readonly type: "minor" }) => void;
};

/** TypeScript must not follow this import, because its types exist only on Deno. */
const ON_DENO: string = "../../runtimes/platform/deno.ts";

/** Returns this runtime's platform. */
export async function herePlatform(): Promise<Platform> {
  if (scope.Bun !== undefined) return (await import("../../runtimes/platform/bun.ts")).bunPlatform();
  if (scope.Deno === undefined) return (await import("../../runtimes/platform/node.ts")).nodePlatform();
  const { denoPlatform } = (await import(ON_DENO)) as { denoPlatform(): Platform };
  return denoPlatform();
}

/**
 * Makes `new WebSocket(url)` use the Platform's WebSocket on Deno. Deno's own delays the second of two
 * messages by about 40 ms, and the bench would measure that.
 */
export async function useSteadyWebSocket(): Promise<void> {
  if (scope.Deno === undefined) return;
  const { openWebSocket } = await herePlatform();
  const construct = (_: unknown, [url]: string[]) => openWebSocket(url as string);
  globalThis.WebSocket = new Proxy<typeof WebSocket>(WebSocket, { construct });
}

/**
 * Collects the garbage of an earlier run. On Deno only the young generation: a full collection without a
 * running worker would also discard the code that was just warmed up.
 */
export function collectGarbage(): void {
  if (scope.Bun !== undefined) Bun.gc(true);
  else scope.gc?.({ type: "minor" });
}

export function sleep(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Resolves after one turn of the event loop. */
export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
