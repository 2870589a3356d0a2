/**
 * Keeps an invocation's broker open for a response that still reads from it.
 *
 * @module
 */
import type { Broker } from "../../broker.ts";
import type { Platform } from "../../platform.ts";

/** Returns the result of `work`, and closes the broker. A response with events is sent first. */
export async function closeAfter<T>(broker: Broker, platform: Platform, work: () => Promise<T>): Promise<T> {
  let sent: Promise<void> | undefined;
  try {
    const result = await work();
    const isStream = result instanceof Response && result.headers.get("content-type") === "text/event-stream";
    if (!isStream || result.body === null) return result;
    const { readable, writable } = new TransformStream();
    sent = result.body.pipeTo(writable);
    return new Response(readable, result) as T;
  } finally {
    platform.keepAlive(sent?.finally(() => broker.close()) ?? broker.close());
  }
}
