/**
 * The guards of the NATS adapter.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";

const PULL = ["tests/brokers/nats/pull.test.ts"];
const CONNECTION = ["tests/brokers/nats/connection.test.ts"];
const REFUSALS = ["tests/brokers/nats/refusals.test.ts"];
const STOCK_SIZE = ["tests/brokers/nats/keys/stock_size.test.ts"];

export const NATS: readonly Mutant[] = [
  {
    name: "nats-ack-policy",
    loses: "a consumer whose acks are not explicit is refused",
    file: "adapters/nats/streams/config.ts",
    search: "if (config.ack_policy !== nats.AckPolicy.Explicit) {",
    replace: "if (config.ack_policy === nats.AckPolicy.NotSet) {",
    tests: REFUSALS,
  },
  {
    name: "nats-max-deliver",
    loses: "a consumer that gives up jobs which still have attempts left is refused",
    file: "adapters/nats/streams/config.ts",
    search: "if (maxDeliver > 0 && maxDeliver < LEAST_MAX_DELIVER) {",
    replace: "if (maxDeliver === 0) {",
    tests: REFUSALS,
  },
  {
    name: "nats-discard",
    loses: "a stream that drops its oldest jobs when it is full is refused",
    file: "adapters/nats/streams/config.ts",
    search: "if (limited.length > 0 && config.discard !== nats.DiscardPolicy.New) {",
    replace: "if (limited.length < 0) {",
    tests: REFUSALS,
  },
  {
    name: "nats-max-age",
    loses: "a stream that drops jobs by their age is refused",
    file: "adapters/nats/streams/config.ts",
    search: "if (config.max_age > 0) {",
    replace: "if (config.max_age < 0) {",
    tests: REFUSALS,
  },
  {
    name: "nats-gives-back-again",
    loses: "a released job whose copy is stored is ended, even if the first attempt failed between the two",
    file: "adapters/nats/delivery/settle.ts",
    search: "this.releaseLater(helds);",
    replace: "",
    tests: ["tests/explore/chaos/ws_proxy.test.ts"],
  },
  {
    name: "nats-strays-go-back",
    loses: "jobs that come after their claim has failed are released at once",
    file: "adapters/nats/delivery/claim.ts",
    search: "if (isLate) return this.#late(message);",
    replace: "if (isLate) return;",
    tests: PULL,
  },
  {
    name: "nats-handed-to-nobody",
    loses: "a delivery that reached nobody makes no suspect and uses no attempt",
    file: "adapters/nats/delivery/claim_registry.ts",
    search: "message.received = receivedDeliveries(message.received, ageMs, leaseMs);",
    replace: "void receivedDeliveries(message.received, ageMs, leaseMs);",
    tests: PULL,
  },
  {
    name: "nats-early-renewal",
    loses: "a job that has waited for over a third of its lease does not run twice after a restart",
    file: "adapters/nats/delivery/claim_registry.ts",
    search: "storedMs(info) > leaseMs / 3",
    replace: "storedMs(info) > leaseMs",
    tests: ["tests/brokers/nats/backlog_restart.test.ts"],
  },
  {
    name: "nats-acks-are-read",
    loses: "an ack counts only once the server is known to have read it",
    file: "adapters/nats/delivery/settle.ts",
    search: "const replies = await session.call(verb, leftMs, asked);",
    replace: `session.call(verb, leftMs, asked).catch(() => {});
    const replies = asked.map(() => null);`,
    tests: CONNECTION,
  },
  {
    name: "nats-dead-letter-first",
    loses: "a dead letter is stored before its job is ended",
    file: "adapters/nats/delivery/settle.ts",
    search: "const { acks, failure } = await tryPublish(session, verb, timeoutMs, copies);",
    replace: `await this.#end(session, copies.map(({ held }) => held), verb, timeoutMs);
    const { acks, failure } = await tryPublish(session, verb, timeoutMs, copies);`,
    tests: CONNECTION,
  },
  {
    name: "nats-uncommitted",
    loses: "a message that its stream has not committed is published again",
    file: "adapters/nats/streams/publish.ts",
    search: `DUPLICATE_IN_PROCESS) return "unknown";`,
    replace: "DUPLICATE_IN_PROCESS) return { sequence: 0, duplicate: true };",
    tests: ["tests/brokers/nats/uncommitted.test.ts"],
  },
  {
    name: "nats-watchdog",
    loses: "a connection that hangs is abandoned",
    file: "adapters/nats/connection/link.ts",
    search: "pingInterval: pingEveryMs,",
    replace: "pingInterval: pingEveryMs + 3_600_000,",
    tests: CONNECTION,
  },
  {
    name: "nats-late-verdicts",
    loses: "no verdict is sent once its lease's deadline has passed",
    file: "adapters/nats/delivery/leases.ts",
    search: "if (lease === undefined || now < lease.deadline) return lease;",
    replace: "if (lease === undefined || now < Number.MAX_VALUE) return lease;",
    tests: CONNECTION,
  },
  {
    name: "nats-look-makes-none",
    loses: "peek does not create a queue with a misspelt name",
    file: "adapters/nats/streams/provisioning.ts",
    search: "if (found === undefined && !makes) this.#absent(wanted.name);",
    replace: "if (found === undefined && wanted.name === undefined) this.#absent(wanted.name);",
    tests: ["tests/brokers/nats/absent.test.ts"],
  },
  {
    name: "nats-returning-job",
    loses: "a job that returns with its turn holds back its key's backlog",
    file: "adapters/nats/keys/turns.ts",
    search: "withOthers(entry?.value ?? [], returned)",
    replace: "withOthers(entry?.value ?? [], returned.slice(0, 0))",
    tests: ["tests/brokers/nats/keys/places_in_line.test.ts"],
  },
  {
    name: "nats-stock-size",
    loses: "the stock lasts through a refill from afar",
    file: "adapters/nats/keys/stock.ts",
    search: "const MAX_STOCK = 256;",
    replace: "const MAX_STOCK = 8;",
    tests: STOCK_SIZE,
  },
  {
    name: "nats-stock-share",
    loses: "one key can earn the whole stock",
    file: "adapters/nats/keys/backlogs.ts",
    search: "Math.min(stock / this.#keys.size,",
    replace: "Math.min(8, stock / this.#keys.size,",
    tests: STOCK_SIZE,
  },
  {
    name: "nats-stock-pace-of-others",
    loses: "the stock grows with the jobs that other workers take",
    file: "adapters/nats/keys/pace.ts",
    search: "Math.max(own, claim.number - first.number)",
    replace: "own",
    tests: STOCK_SIZE,
  },
  {
    name: "nats-stock-earned-by-others",
    loses: "a key earns its share in other workers too",
    file: "adapters/nats/keys/backlogs.ts",
    search: "workers * earnedBy(backlog, now)",
    replace: "earnedBy(backlog, now)",
    tests: STOCK_SIZE,
  },
  {
    name: "nats-stock-of-slow-jobs",
    loses: "slow jobs get no stock at the pace of another key",
    file: "adapters/nats/keys/backlogs.ts",
    search: "workers * earnedBy(backlog, now)",
    replace: "workers * stock + earnedBy(backlog, now)",
    tests: ["tests/brokers/nats/keys/stock.test.ts"],
  },
  {
    name: "nats-kept-id-of-a-run",
    loses: "a run keeps its id for the time of keepDone, also past a shorter window",
    file: "adapters/nats/ids/kept_ids.ts",
    search: "windowMs > (askedMs ?? 0)",
    replace: "windowMs > 0",
    tests: ["tests/brokers/nats/kept_ids.test.ts"],
  },
];
