/**
 * Calls the routes of the app that `serve` runs.
 *
 * @module
 */
import { AsyncLocalStorage } from "node:async_hooks";
import { brotliDecompressSync, constants } from "node:zlib";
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
  const env = envWith(context.env, () => connection.getStore());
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
    return await withTrueEncoding(response);
  };
}

/** Returns the variables, with further fields that are not listed. */
function envWith(variables: Context["env"], fields: () => object | undefined): Context["env"] {
  // If the variables were the target, Deno would ask for the permission to read each field's name.
  return new Proxy(
    {},
    {
      get: (_, name) => Reflect.get(fields() ?? {}, name) ?? Reflect.get(variables, name),
      set: (_, name, value) => Reflect.set(variables, name, value),
      has: (_, name) => name in variables,
      ownKeys: () => Reflect.ownKeys(variables),
      getOwnPropertyDescriptor: (_, name) => Reflect.getOwnPropertyDescriptor(variables, name),
    },
  );
}

/**
 * Returns a standard `Request`, as on Workers. Bun and Deno drop the original's headers after the response.
 * On Node, the original only imitates a `Request`.
 */
function copyOf({ url, method, headers, body, signal }: Request): Request {
  const content = method === "GET" || method === "HEAD" ? null : body;
  return new Request(url, { method, headers, body: content, signal, duplex: "half" } as RequestInit);
}

/** By `Content-Encoding`: true if a compressed body can begin with these bytes. */
const CAN_BEGIN: ReadonlyMap<string | null, (bytes: Uint8Array) => boolean> = new Map([
  ["gzip", ([first]) => first === 0x1f],
  ["zstd", ([first, second = 0xb5]) => first === 0x28 && second === 0xb5],
  ["br", canBeginBrotli],
]);

/** Brotli has no signature, so this decompresses the first bytes. */
function canBeginBrotli(bytes: Uint8Array): boolean {
  try {
    const options = { finishFlush: constants.BROTLI_OPERATION_FLUSH, maxOutputLength: 1_024 };
    brotliDecompressSync(bytes.subarray(0, 256), options);
    return true;
  } catch (error) {
    // Only valid input can exceed the length.
    return error instanceof RangeError;
  }
}

/** Corrects a forwarded reply. `fetch` decompresses its body, but keeps the headers of the compressed one. */
async function withTrueEncoding(response: Response): Promise<Response> {
  const canBegin = CAN_BEGIN.get(response.headers.get("content-encoding"));
  if (canBegin === undefined) return response;
  const reader = response.clone().body?.getReader();
  const start: unknown = (await reader?.read())?.value;
  reader?.cancel().catch(() => {});
  if (!(start instanceof Uint8Array) || start.length === 0 || canBegin(start)) return response;
  const corrected = new Response(response.body, response);
  for (const name of ["content-encoding", "content-length"]) corrected.headers.delete(name);
  return corrected;
}
