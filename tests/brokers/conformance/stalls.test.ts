/** A case must pass wherever a busy machine stalls it, since some engines go by a real clock. */
import { afterEach, expect, setSystemTime, test } from "bun:test";
import { cases } from "../../../adapters/conformance/cases.ts";
import { applies, type ConformanceCase, LONG_MS, runCase } from "../../../adapters/conformance/run_cases.ts";
import type { Broker } from "../../../src/broker.ts";
import { memoryHarness } from "./harnesses.ts";

/** The lengths of the stalls, as shares of a short lease, delay or window. */
const SHARES = [0.45, 0.8, 3];

afterEach(() => setSystemTime());

/** Makes the broker's queues await `pause` before each request and after its reply. */
function withPauses(broker: Broker, pause: () => Promise<void>): Broker {
  const queueOf = broker.queue.bind(broker);
  broker.queue = (name, settings) =>
    new Proxy(queueOf(name, settings), {
      get(queue, key) {
        const member = Reflect.get(queue, key);
        if (typeof member !== "function") return member;
        return async (...args: unknown[]) => {
          await pause();
          const reply = await member.apply(queue, args);
          await pause();
          return reply;
        };
      },
    });
  return broker;
}

/** Runs a case with a stall at the pause with the number `at`. Returns the number of its pauses. */
async function runStalled(one: ConformanceCase, at: number, stallMs: number): Promise<number> {
  const engine = await memoryHarness.start();
  // As with a real server, the case and the engine see the same time pass.
  const passMs = (ms: number) => {
    setSystemTime(Date.now() + ms);
    return engine.passMs(ms);
  };
  await passMs(LONG_MS);
  let pauses = 0;
  const pause = () => passMs(pauses++ === at ? stallMs : 0);
  await runCase(one, memoryHarness, {
    ...engine,
    passMs,
    connect: () => withPauses(engine.connect(), pause),
  });
  return pauses;
}

const timed = cases.filter(
  (one) =>
    applies(one, memoryHarness) && !one.needs.includes("simulatedTime") && /shortMs/.test(String(one.run)),
);

test.each(timed.map((one) => [one.name, one] as const))("%s", async (_, one) => {
  const failures: string[] = [];
  const pauses = await runStalled(one, -1, 0);
  for (const stallMs of SHARES.map((share) => share * memoryHarness.shortMs)) {
    for (let at = 0; at < pauses; at += 1)
      await runStalled(one, at, stallMs).catch((error) => failures.push(`${stallMs} ms at ${at}: ${error}`));
  }
  expect(failures).toEqual([]);
});
