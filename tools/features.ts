/**
 * `npm run features`: writes the last table of `docs/reference/brokers.md` from what each adapter can do.
 *
 * @module
 */

import { readFileSync, writeFileSync } from "node:fs";
import { MemoryBroker } from "../adapters/memory.ts";
import { NatsBroker } from "../adapters/nats/mod.ts";
import { PostgresBroker } from "../adapters/postgres/mod.ts";
import { RabbitMqBroker } from "../adapters/rabbitmq/mod.ts";
import { RedisBroker } from "../adapters/redis/mod.ts";
import { bunSqlite } from "../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../adapters/sqlite/mod.ts";
import { DurableObjectBroker } from "../runtimes/cloudflare/objects/queue/remote_broker.ts";
import { CloudflareQueues } from "../runtimes/cloudflare/queues/broker.ts";
import type { Broker, BrokerQueue, Capability } from "../src/broker.ts";
import { defaultSettings } from "../src/define/queue.ts";
import { supports } from "../src/port/capabilities.ts";

export const FEATURES_PAGE = new URL("../docs/reference/brokers.md", import.meta.url);
const MARK = "<!-- `npm run features` generates the rest. -->";

function unused(): never {
  throw new Error("A broker did I/O before its queue was opened");
}

/** No queue is opened, so none of these connects. */
const BROKERS: Readonly<Record<string, Broker>> = {
  Redis: new RedisBroker({ url: "https://unused.invalid", token: "unused" }),
  NATS: new NatsBroker({ url: "wss://unused.invalid" }),
  SQLite: new SqliteBroker({ database: bunSqlite({ file: "unused.sqlite" }) }),
  "Durable Objects": new DurableObjectBroker({ namespace: { idFromName: unused, get: unused } }),
  Postgres: new PostgresBroker({ client: { query: unused } }),
  RabbitMQ: new RabbitMqBroker({ url: "amqp://unused.invalid" }),
  "Cloudflare Queues": new CloudflareQueues({ jobs: { sendBatch: unused } }),
  Memory: new MemoryBroker({ now: () => 0 }),
};

type Supports = (broker: Broker) => boolean;

function can(needed: Capability): Supports {
  return (broker) => supports(broker, needed);
}

function has(...methods: readonly (keyof BrokerQueue)[]): Supports {
  return (broker) => {
    const queue = broker.queue("jobs", defaultSettings({ dedupeWindowMs: 60_000 }));
    return methods.every((method) => queue[method] !== undefined);
  };
}

const FEATURES: Readonly<Record<string, Supports>> = {
  "Full broker": can("full"),
  "[History of all workers](monitoring.md#history)": can("history"),
  "List and redrive dead letters": has("peek", "redrive"),
  "Clear ready jobs and dead letters": has("clear"),
  "List queues": (broker) => broker.queues !== undefined,
  "[Move jobs to another broker](../recipes/moving.md#from-one-broker-to-another)": has("moveOut", "moveIn"),
};

/** Returns the text that the page should have. */
export function featuresPage(): string {
  const [written, generated] = readFileSync(FEATURES_PAGE, "utf8").split(MARK);
  if (generated === undefined) throw new Error(`docs/reference/brokers.md lacks the line ${MARK}`);
  return `${written}${MARK}\n\n${featureTable()}\n`;
}

function featureTable(): string {
  const head = ["feature", ...Object.keys(BROKERS)];
  const rows = Object.entries(FEATURES).map(([feature, isIn]) => [
    feature,
    ...Object.values(BROKERS).map((broker) => (isIn(broker) ? "yes" : "no")),
  ]);
  const widths = head.map((title, at) => Math.max(title.length, ...rows.map((row) => row[at]!.length)));
  const table = [head, widths.map((width) => "-".repeat(width)), ...rows].map(
    (row) => `| ${row.map((cell, at) => cell.padEnd(widths[at]!)).join(" | ")} |`,
  );
  return table.join("\n");
}

if (import.meta.main) writeFileSync(FEATURES_PAGE, featuresPage());
