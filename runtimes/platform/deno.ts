/**
 * The Platform for Deno.
 *
 * @module
 */
import type { Platform } from "../../src/platform.ts";
import { openWebSocket } from "./process/deno_websocket.ts";
import { processPlatform } from "./process.ts";

/**
 * Returns the Platform of a Deno process. It needs permissions only for what you do with it: `fetch` needs
 * `--allow-net`, and `openWebSocket` also `--allow-env=WS_NO_BUFFER_UTIL,WS_NO_UTF_8_VALIDATE`.
 *
 * The first SIGTERM or SIGINT calls the functions registered with `onStop`. A second one ends the process at
 * once, with exit code 143 or 130. Without a registered function, signals keep their default effect.
 */
export function denoPlatform(): Platform {
  return processPlatform({
    name: "deno",
    // Deno's `fetch` has no limit.
    connections: Number.POSITIVE_INFINITY,
    openWebSocket,
  });
}
