/**
 * Calls the routes of the app that `serve` runs.
 *
 * @module
 */
import { AsyncLocalStorage } from "node:async_hooks";
import process from "node:process";
import type { LogSink } from "../../../src/log.ts";
import { CONNECTIONS } from "../../address.ts";
import type { Context } from "../command.ts";
import type { Entry } from "./load_app.ts";

const NO_WEBSOCKETS =
  "A caller asked for a WebSocket, which `serve` has only on Deno. Call jobs.start() in a server of your own";

/** Returns a function that passes a request to the file's `fetch`. It rejects if the route fails. */
export function routesOf(
  entry: Entry,
  context: Context,
  log: LogSink,
  waitUntil: (work: Promise<unknown>) => void,
): (request: Request) => Promise<Response> {
  const connection = new AsyncLocalStorage<object | undefined>();
  // All requests get the same object, because apps use it as the key of their caches.
  const env: Context["env"] = new Proxy(context.env, {
    get: (variables, name) => Reflect.get(connection.getStore() ?? {}, name) ?? Reflect.get(variables, name),
    // Node's `process.env` refuses a write that has its proxy as the receiver.
    set: (variables, name, value, to) => Reflect.set(variables, name, value, to === env ? variables : to),
  });
  let hasWarned = false;
  return async (request) => {
    const isWebSocket = request.headers.has("sec-websocket-key");
    const canUpgrade = context.platform.name === "deno";
    if (isWebSocket && !canUpgrade && !hasWarned) {
      hasWarned = true;
      log("warn", NO_WEBSOCKETS, {});
    }
    // Deno can upgrade only the original.
    const given = isWebSocket && canUpgrade ? request : copyOf(request);
    const response = await connection.run(CONNECTIONS.get(request), () =>
      entry.fetch(given, env, { waitUntil, passThroughOnException() {} }),
    );
    if (typeof response?.status !== "number") throw new TypeError("fetch returned no Response");
    if (!(await hasStaleEncoding(response))) return response;
    const corrected = new Response(response.body, response);
    for (const name of ["content-encoding", "content-length"]) corrected.headers.delete(name);
    return corrected;
  };
}

/**
 * Returns a standard `Request`, as on Workers. Bun and Deno drop the original's headers after the response.
 * On Node, the original only imitates a `Request`.
 */
function copyOf({ url, method, headers, body, signal }: Request): Request {
  const content = method === "GET" || method === "HEAD" ? null : body;
  return new Request(url, { method, headers, body: content, signal, duplex: "half" } as RequestInit);
}

/**
 * True for a reply of `fetch` whose body was decompressed, while its headers still describe the compressed
 * one. The servers of Deno, and of Bun from 1.5 on, correct such a reply themselves.
 */
async function hasStaleEncoding(response: Response): Promise<boolean> {
  const coding = response.url && response.headers.get("content-encoding");
  if (!coding || "Deno" in globalThis) return false;
  if (!("Bun" in globalThis))
    return /^(gzip|deflate|br)$/.test(coding) || (coding === "zstd" && isAtLeast("undici", "7.11"));
  if (coding !== "gzip" || isAtLeast("bun", "1.5")) return false;
  // With Bun's option `decompress: false`, the body still begins with gzip's signature.
  const reader = response.clone().body?.getReader();
  const start = await reader?.read();
  reader?.cancel().catch(() => {});
  return start?.value?.[0] !== 0x1f;
}

function isAtLeast(part: string, version: string): boolean {
  return String(process.versions[part]).localeCompare(version, "en", { numeric: true }) >= 0;
}
