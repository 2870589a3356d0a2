/**
 * The broker inside a queue's Durable Object. Its bundle lacks the parts of `SqliteBroker` that only users
 * and files need: the checks of options, the list of queues, diagnostics, and `connection/file_support.ts`.
 *
 * @module
 */
import type { Broker } from "../../src/broker.ts";
import { checkedQueue } from "../kit/checked_queue.ts";
import { ALL_BUT_WAITS } from "../kit/offers.ts";
import type { SqliteConnection } from "./connection/connection.ts";
import { Watchers } from "./delivery/watcher.ts";
import { SqliteQueue } from "./queue.ts";

/** Returns a broker on a database that no other process uses. Does no I/O. */
export function bareBroker(connection: SqliteConnection, wallNow: () => number): Broker {
  const watchers = new Watchers(connection, wallNow);
  const broker: Broker & { readonly isClosed: boolean } = {
    name: "sqlite",
    capabilities: ALL_BUT_WAITS,
    requests: 0,
    get isClosed() {
      return connection.isClosed;
    },
    queue: (name, settings) =>
      checkedQueue(
        broker,
        name,
        settings,
        () => new SqliteQueue(name, settings, connection, watchers, wallNow),
      ),
    async close() {
      watchers.close();
      connection.close();
    },
  };
  return broker;
}
