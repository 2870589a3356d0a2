/**
 * The Platform for Node.
 *
 * @module
 */
import type { Platform } from "../../src/platform.ts";
import { processPlatform } from "./process.ts";

/**
 * Creates the Platform for a Node process.
 *
 * The first SIGTERM or SIGINT calls the functions given to `onStop`. A second one ends the process at once.
 * While no function is registered, the signals have their default effect.
 */
export function nodePlatform(): Platform {
  const platform = processPlatform({
    name: "node",
    connections: Number.POSITIVE_INFINITY,
    openWebSocket: (url) => new WebSocket(url),
  });
  return Object.freeze<Platform>({ ...platform, fetch: fetchWithStack });
}

/** Like `fetch`, but a failed request's error has a stack with the caller. Node leaves the stack empty. */
async function fetchWithStack(input: string | URL | Request, init?: RequestInit): Promise<Response> {
  try {
    return await fetch(input, init);
  } catch (error) {
    if (error instanceof TypeError) Error.captureStackTrace(error, fetchWithStack);
    throw error;
  }
}
