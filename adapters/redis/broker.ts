import type {
  Broker,
  BrokerQueue,
  Capability,
  QueueOutlook,
  QueueSettings,
  SurveyedQueue,
} from "../../src/broker.ts";
import { checkedQueue } from "../kit/checked_queue.ts";
import type { Diagnostics } from "../kit/core.ts";
import { ALL_BUT_WAITS } from "../kit/offers.ts";
import type { Connection } from "./connection.ts";
import { redisDiagnostics } from "./diagnostics.ts";
import { listQueues } from "./list_queues.ts";
import { RedisQueue } from "./queue.ts";
import { surveyQueues } from "./survey.ts";

/** The part of the Redis brokers that is the same over HTTP and TCP. */
export abstract class BaseRedisBroker implements Broker {
  readonly name = "redis";
  readonly capabilities: ReadonlySet<Capability> = new Set([
    ...ALL_BUT_WAITS,
    "append",
    "verdictAppend",
    "commit",
    "unseenSignals",
    "urgentSignals",
    "replacesDone",
    "groups",
    "history",
    "sharing",
    "signals",
  ]);
  readonly #connection: Connection;

  constructor(connection: Connection) {
    this.#connection = connection;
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

  queues(requestTimeoutMs: number): Promise<readonly string[]> {
    return listQueues(this.#connection, requestTimeoutMs);
  }

  survey(queues: readonly SurveyedQueue[], requestTimeoutMs: number): Promise<readonly QueueOutlook[]> {
    return surveyQueues(this.#connection, queues, requestTimeoutMs);
  }

  diagnostics(requestTimeoutMs: number): Diagnostics {
    return redisDiagnostics(this.#connection, requestTimeoutMs);
  }

  async close(): Promise<void> {
    this.#connection.close();
  }
}
