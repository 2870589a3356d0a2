/**
 * The Platform for Bun.
 *
 * @module
 */
import type { Platform } from "../../src/platform.ts";
import { announceReload, onReload } from "./process/bun_hot_reload.ts";
import { processPlatform } from "./process.ts";

/** The most connections that Bun's `fetch` opens at a time. More requests have to wait. */
const FETCH_CONNECTIONS = 256;

/**
 * Returns the Platform of a Bun process.
 *
 * The first SIGTERM or SIGINT calls the functions registered with `onStop`. A second one ends the process at
 * once, with exit code 143 or 130. Without a registered function, signals keep their default effect.
 */
export function bunPlatform(): Platform {
  announceReload();
  return processPlatform({
    onReload,
    name: "bun",
    connections: FETCH_CONNECTIONS,
    openWebSocket: (url) => new WebSocket(url),
  });
}
