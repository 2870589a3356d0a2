/** Tests the check of what an adapter declares, with a memory broker that declares too much. */
import { expect, test } from "bun:test";
import { cases, checkDeclared } from "../../../adapters/conformance/mod.ts";
import type { BrokerQueue } from "../../../adapters/kit/mod.ts";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { memoryHarness } from "./harnesses.ts";

test("a capability whose method is missing is named", () => {
  const broker = new MemoryBroker({ now: () => 0 });
  const queue = broker.queue.bind(broker);
  broker.queue = (name, settings): BrokerQueue => {
    const { exchange: _, ...rest } = queue(name, settings);
    return rest;
  };
  expect(() => checkDeclared(cases, memoryHarness, broker)).toThrow(
    "capabilities lists exchange, but the queue has no method exchange",
  );
});

test("a harness has to know the kind of its broker", () => {
  const broker = new MemoryBroker({ now: () => 0 });
  const basic = { ...memoryHarness, isFull: false };
  expect(() => checkDeclared(cases, basic, broker)).toThrow("the broker is full; set isFull");
  Object.assign(broker, { capabilities: broker.capabilities.difference(new Set(["full"])) });
  expect(() => checkDeclared(cases, memoryHarness, broker)).toThrow("capabilities does not list full");
});
