import type {
  Broker,
  BrokerQueue,
  Capability,
  QueueOutlook,
  QueueSettings,
  SurveyedQueue,
} from "../../src/broker.ts";
import { checkedQueue, closedError } from "../kit/checked_queue.ts";
import { BrokerError, type Diagnostics } from "../kit/core.ts";
import { ALL_BUT_WAITS } from "../kit/offers.ts";
import { registerWarnings } from "../kit/warnings.ts";
import { redisDiagnostics } from "./admin/diagnostics.ts";
import type { RedisConnection } from "./connection/connection.ts";
import { noteDrain, surveyQueues } from "./delivery/survey.ts";
import { RedisQueue } from "./queue.ts";

/** The part of the Redis brokers that is the same over HTTP and TCP. */
export abstract class BaseRedisBroker implements Broker {
  readonly name = "redis";
  readonly capabilities: ReadonlySet<Capability> = ALL_BUT_WAITS;
  readonly #connection: RedisConnection;

  constructor(connection: RedisConnection) {
    this.#connection = connection;
    registerWarnings(this, connection);
  }

  get requests(): number {
    return this.#connection.requests;
  }

  get isClosed(): boolean {
    return this.#connection.isClosed;
  }

  queue(name: string, settings: QueueSettings): BrokerQueue {
    return checkedQueue(this, name, settings, () => new RedisQueue(name, settings, this.#connection));
  }

  queues(requestTimeoutMs: number, maxRequests: number = Infinity): Promise<readonly string[]> {
    return listQueues(this.#connection, requestTimeoutMs, maxRequests);
  }

  survey(queues: readonly SurveyedQueue[], requestTimeoutMs: number): Promise<readonly QueueOutlook[]> {
    return surveyQueues(this.#connection, queues, requestTimeoutMs);
  }

  noteDrain(queue: string, note: string, requestTimeoutMs: number): Promise<void> {
    return noteDrain(this.#connection, queue, note, requestTimeoutMs);
  }

  diagnostics(requestTimeoutMs: number): Diagnostics {
    return redisDiagnostics(this.#connection, requestTimeoutMs);
  }

  async close(): Promise<void> {
    this.#connection.close();
  }
}

/** Redis looks at this many keys for each request. It is blocked for a few milliseconds meanwhile. */
const KEYS_AT_ONCE = 10_000;

/** Returns the names of all queues with the connection's prefix. Looks at every key of the database. */
async function listQueues(
  connection: RedisConnection,
  timeoutMs: number,
  maxRequests: number,
): Promise<readonly string[]> {
  if (connection.isClosed) throw closedError("redis", "list queues");
  const client = connection.client(timeoutMs);
  const [start, end] = [`${connection.options.prefix}:{`, "}:queue"];
  const names = new Set<string>();
  let cursor = "0";
  for (let sent = 0; sent < maxRequests; sent++) {
    const scan = ["SCAN", cursor, "MATCH", `${start}*${end}`, "COUNT", String(KEYS_AT_ONCE)] as const;
    const [next, keys] = (await client.command("list queues", ...scan)) as [unknown, readonly string[]];
    for (const key of keys) names.add(key.slice(start.length, -end.length));
    cursor = String(next);
    if (cursor === "0") return [...names].sort();
  }
  const message = `Cannot list queues: Redis has too many keys to search in ${maxRequests} requests. Run eddy doctor with --broker, which has no such limit`;
  throw new BrokerError("redis", "list queues", message, { unchanged: true });
}
