/**
 * `npm run features`: writes `docs/features.md` from the capabilities and methods of each adapter.
 *
 * @module
 */

import { writeFileSync } from "node:fs";
import { MemoryBroker } from "../adapters/memory.ts";
import { NatsBroker } from "../adapters/nats/mod.ts";
import { PostgresBroker } from "../adapters/postgres/mod.ts";
import { RabbitMqBroker } from "../adapters/rabbitmq/mod.ts";
import { RedisBroker } from "../adapters/redis/mod.ts";
import { bunSqlite } from "../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../adapters/sqlite/mod.ts";
import { CloudflareQueues } from "../runtimes/workers/cloudflare_queues.ts";
import { DurableObjectBroker } from "../runtimes/workers/object_broker.ts";
import type { Broker, BrokerQueue, Capability } from "../src/broker.ts";
import { defaultSettings } from "../src/define/queue.ts";
import { supports } from "../src/port/capabilities.ts";

export const FEATURES_PAGE = new URL("../docs/features.md", import.meta.url);

function unused(): never {
  throw new Error("A broker did I/O before its queue was opened");
}

/** No queue is opened, so none of these connects. */
const STORES: Readonly<Record<string, Broker>> = {
  SQLite: new SqliteBroker({ database: bunSqlite({ file: "unused.sqlite" }) }),
  "Durable Objects": new DurableObjectBroker({ namespace: { idFromName: unused, get: unused } }),
  Postgres: new PostgresBroker({ client: { query: unused } }),
  Redis: new RedisBroker({ url: "https://unused.invalid", token: "unused" }),
  NATS: new NatsBroker({ url: "wss://unused.invalid" }),
  RabbitMQ: new RabbitMqBroker({ url: "amqp://unused.invalid" }),
  "Cloudflare Queues": new CloudflareQueues({ jobs: { sendBatch: unused } }),
  Memory: new MemoryBroker({ now: () => 0 }),
};

type Supports = (broker: Broker) => boolean;

function can(...needed: readonly Capability[]): Supports {
  return (broker) => needed.every((one) => supports(broker, one));
}

function has(...methods: readonly (keyof BrokerQueue)[]): Supports {
  return (broker) => {
    const queue = broker.queue("jobs", defaultSettings({ dedupeWindowMs: 60_000 }));
    return methods.every((method) => queue[method] !== undefined);
  };
}

const FEATURES: Readonly<Record<string, Supports>> = {
  "[Delays](jobs-and-handlers.md)": can("delay"),
  "[Priorities](jobs-and-handlers.md)": can("priority"),
  "[Ids that keep out duplicates](limits.md#ids)": can("dedupe"),
  "[Ids that last until the job ends](limits.md#ids)": can("lastingIds"),
  "[`unique`](limits.md#debouncing)": can("unique"),
  "[Schedules](schedules.md)": has("writeRecords"),
  "Schedules that skip overlapping runs": (broker) =>
    has("writeRecords")(broker) && !has("lacksJobIndex")(broker),
  "[A rate over all workers, timed pauses](limits.md)": can("rate"),
  "[A limit of running jobs over all workers](limits.md)": can("limits"),
  "[Keys, fair turns, strict order](limits.md#fair-turns)": can("keys"),
  "[A limit for one key](limits.md#limit-one-key)": has("limitKey"),
  "[Workflows](workflows.md)": can("commit"),
  "[`onFailure`](jobs-and-handlers.md#dead-letters)": can("commit"),
  "[Progress, notes](single-jobs.md)": can("save"),
  "[Free retries](jobs-and-handlers.md#retries)": can("save"),
  "[Follow-up jobs, groups](jobs-and-handlers.md#enqueue-the-next-job)": can("followUps", "save"),
  "Follow-up jobs and groups across queues": can("otherQueues", "save"),
  "[`job.step` and its waits](job-step.md)": can("save", "signals"),
  "[Results](single-jobs.md#keep-results)": can("keepDone"),
  "[Find, cancel or run one job](single-jobs.md)": has("find", "cancel", "runNow"),
  "Count jobs": can("sizes"),
  "[History of all workers](monitoring.md#history)": can("history"),
  "List dead letters": has("peek"),
  "Redrive dead letters": has("redrive"),
  "Clear ready jobs and dead letters": has("clear"),
  "Pause and resume": has("pause", "resume"),
  "List queues": (broker) => broker.queues !== undefined,
  "[Move jobs to another store](moving.md#from-one-broker-to-another)": has("moveOut", "moveIn"),
};

/** Returns the page as Markdown. */
export function featuresPage(): string {
  const head = ["feature", ...Object.keys(STORES)];
  const rows = Object.entries(FEATURES).map(([feature, isIn]) => [
    feature,
    ...Object.values(STORES).map((broker) => (isIn(broker) ? "yes" : "no")),
  ]);
  const widths = head.map((title, at) => Math.max(title.length, ...rows.map((row) => row[at]!.length)));
  const table = [head, widths.map((width) => "-".repeat(width)), ...rows].map(
    (row) => `| ${row.map((cell, at) => cell.padEnd(widths[at]!)).join(" | ")} |`,
  );
  return `# Features by store

Every store has retries, dead letters and batch handlers. Eddy refuses a feature that a store lacks, with an
error that names it.

${table.join("\n")}

[Choose a broker](brokers.md) has the limits of each store, and links to its page.

<!-- Generated from the adapters by \`npm run features\`. -->
`;
}

if (import.meta.main) writeFileSync(FEATURES_PAGE, featuresPage());
