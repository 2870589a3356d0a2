/**
 * An app that has only a producer, for tests that bring their own broker and clock.
 *
 * @module
 */
import type { Producer } from "../../src/producer/producer.ts";
import type { AppHeaders } from "../app/options/headers.ts";
import type { App } from "../app/producer/calls.ts";

/** Returns an app that declares no queues and starts no drains. */
export function loneApp(producer: Producer, headers?: AppHeaders): App {
  return {
    produce: (work) => work(producer),
    headers,
    declared: (queue) => queue,
    queues: () => [],
    withOwnQueues: (query) => query,
    owns: () => false,
    async changed() {},
    onEnqueued() {},
    assertMayChange() {},
  };
}
