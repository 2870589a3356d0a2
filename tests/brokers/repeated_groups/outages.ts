/** Interrupts the requests of a producer. Runs on every runtime. */
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import { type Broker, BrokerError } from "../../../src/mod.ts";

export type Fault = "never arrives" | "loses its reply";
export const FAULTS: readonly Fault[] = ["never arrives", "loses its reply"];
const VERBS = ["enqueue", "readRecords", "writeRecords", "changeGroup", "groups"];

/** Returns a broker that calls `around` in place of each request of an enqueue. */
export function intercepted(broker: Broker, around): Broker {
  const queue = (name, settings) =>
    wrapQueue(broker.queue(name, settings), (original) =>
      Object.fromEntries(
        VERBS.map((verb) => [verb, (...args) => around(() => original[verb](...args), verb, args)]),
      ),
    );
  return { name: broker.name, capabilities: broker.capabilities, requests: 0, close: async () => {}, queue };
}

/** @param overloaded keeps the producer from trying again, as if its process had died. */
export function failing(broker: Broker, faultOf, overloaded = true): Broker {
  return intercepted(broker, async (send, verb, args) => {
    const fault = faultOf(verb, args);
    if (fault === undefined) return send();
    if (fault === "loses its reply") await send();
    throw new BrokerError(broker.name, verb, "503", { overloaded });
  });
}

/** Fails the request with this number, from 0 on. */
export function atRequest(number: number, fault: Fault) {
  let requests = 0;
  return () => (requests++ === number ? fault : undefined);
}

/** Fails each request of an import once in each way, so that the repeats get further step by step. */
export function atEachRequest() {
  const tries = new Map<string, number>();
  let written = "";
  return (verb, [writes]) => {
    const value = verb === "writeRecords" ? JSON.parse(writes[0].value) : undefined;
    const request = value ? `${value.stored} ${value.openedAt !== undefined}` : `${verb} after ${written}`;
    const fault = FAULTS[tries.get(request) ?? 0];
    tries.set(request, (tries.get(request) ?? 0) + 1);
    if (value && fault !== "never arrives") written = request;
    return fault;
  };
}

export const rowsOf = (length: number, options = {}) =>
  Array.from({ length }, (_, body) => ({ body, ...options }));
