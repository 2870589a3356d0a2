/**
 * WebSockets on Deno, by the package `ws`.
 *
 * Deno's own WebSocket leaves Nagle's algorithm on: the second of two messages waits about 40 ms until the
 * server has acknowledged the first. `tests/hosts/platform_cases.ts` holds this.
 *
 * @module
 */
import { createRequire } from "node:module";
import { refuseMissingPackage } from "../shared/missing_package.ts";

/** How long a server may take to answer a close before the connection is cut, in milliseconds. */
const CLOSE_TIMEOUT_MS = 3_000;

/**
 * Opens a WebSocket. Binary messages arrive as `ArrayBuffer`.
 *
 * Loads `ws` at the first call, so that only programs that open one need the permission to read the two
 * environment variables that it looks at: `--allow-env=WS_NO_BUFFER_UTIL,WS_NO_UTF_8_VALIDATE`. Without
 * that permission, uses Deno's own WebSocket.
 *
 * @throws {TypeError} if the package `ws` is not installed.
 * @throws {SyntaxError} when the URL is not a `ws:` or `wss:` URL, or has a fragment.
 */
export function openWebSocket(url: string): WebSocket {
  // Through `ws`, Deno 2.5 reports a missing permission as a refused connection. Its own WebSocket names it.
  const Ws = isDenied(url) ? undefined : loadWs();
  const socket =
    Ws === undefined ? new WebSocket(url) : withCloseTimeout(new Ws(url, { perMessageDeflate: false }));
  socket.binaryType = "arraybuffer";
  // Without a listener an error would end the process.
  socket.addEventListener("error", () => {});
  return socket;
}

/** True if Deno does not permit the connection. In a terminal it asks first, as connecting would. */
function isDenied(url: string): boolean {
  if (!/^wss?:/.test(url) || !URL.canParse(url)) return false;
  const { hostname, port, protocol } = new URL(url);
  const host = `${hostname}:${port || (protocol === "wss:" ? 443 : 80)}`;
  const { Deno } = globalThis as {
    Deno?: { permissions?: { requestSync?(asked: object): { state: string } } };
  };
  return Deno?.permissions?.requestSync?.({ name: "net", host }).state === "denied";
}

type WsSocket = WebSocket & { terminate(): void };
type WsClass = new (url: string, options: { readonly perMessageDeflate: boolean }) => WsSocket;

/** Older versions of `ws` have no option for this, and wait 30 seconds. */
function withCloseTimeout(socket: WsSocket): WebSocket {
  const close = socket.close.bind(socket);
  socket.close = (code, reason) => {
    close(code, reason);
    if (socket.readyState !== socket.CLOSING) return;
    const timer = setTimeout(() => socket.terminate(), CLOSE_TIMEOUT_MS);
    socket.addEventListener("close", () => clearTimeout(timer));
  };
  return socket;
}

function loadWs(): WsClass | undefined {
  try {
    const require = createRequire(import.meta.url);
    return require("ws") as WsClass;
  } catch (error) {
    if ((error as Error).name === "NotCapable") return undefined;
    return refuseMissingPackage("ws", error, "deno");
  }
}
