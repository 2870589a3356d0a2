/**
 * NATS in the conformance suite, on any runtime.
 *
 * @module
 */
import type { EngineUnderTest, Harness } from "../../../adapters/conformance/run_cases.ts";
import type { Broker } from "../../../src/broker.ts";

export const NATS_LACKS: Harness["lacks"] = {
  exchange: "JetStream has no request that settles and hands out at once",
  wake: "its claims wait",
  memo: "a memo travels with exchanges",
  fenced: "JetStream knows deliveries, not leases, and takes any ack of them",
  atomic: "JetStream takes messages in one by one",
  sharing: "only an atomic enqueue can be shared",
  publish: "it would cost as much as a save",
  append: "JetStream cannot change a message",
  history: "a history travels with exchanges",
  simulatedTime: "a real server's clock cannot be moved",
};

/** The cases that expect a job without a record to be cancelled, watched, signalled or seen by `unique`. */
const NEEDS_INDEX =
  /^(cancel:|unique: "latest" leaves a job|reused id: .* cancelled|signals: (stay|end) with|children: (a verdict without|can be checked|a moved job)|watchJob: reports (an ack$|a dead letter|a retry|a cancel))/;

/** Runs all other cases with the default options. */
export function natsEngine(
  connect: (index: boolean) => Broker,
  stop = async (): Promise<void> => {},
): EngineUnderTest {
  return {
    connect: () => connect(false),
    connectFor: ({ name }) => connect(NEEDS_INDEX.test(name)),
    passMs: (ms) => new Promise((resolve) => setTimeout(resolve, ms)),
    stop,
  };
}
