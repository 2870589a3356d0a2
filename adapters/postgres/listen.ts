/**
 * Listens for notifications with your own Postgres client.
 *
 * @module
 */
import { driverOf, type PostgresClient, type PostgresListen } from "./client.ts";

type OnMessage = Parameters<PostgresListen>[1];

interface PgConnection {
  on(event: string, call: (value: never) => void): unknown;
  query(text: string): Promise<unknown>;
  release(destroy: boolean): void;
}

interface Driver {
  listen?(channel: string, onMessage: OnMessage, onListen?: () => void): Promise<unknown>;
  unsafe?: unknown;
  connect?(): Promise<PgConnection>;
  totalCount?: number;
  idleCount?: number;
  options?: { max?: number };
}

interface Listener {
  readonly channel: string;
  readonly onMessage: OnMessage;
  readonly onEnd: (error: Error) => void;
}

/** Returns how to listen with this client, or `undefined` if it cannot. */
export function listenOf(client: PostgresClient): PostgresListen | undefined {
  const driver = driverOf(client) as Driver;
  if (typeof driver.listen === "function") return ownListen(driver);
  if (typeof driver.connect !== "function" || typeof driver.totalCount !== "number") return undefined;
  if (driver.options?.max === 1) return undefined;
  return (channel, onMessage, onEnd) =>
    (pools.get(driver) ?? new PoolListeners(driver)).add({ channel, onMessage, onEnd });
}

/** False if listening would take the last free connection of a `pg` pool. */
export function hasSpareConnection(client: PostgresClient): boolean {
  const driver = driverOf(client) as Driver;
  const { totalCount, idleCount = 0, options } = driver;
  if (typeof totalCount !== "number" || pools.has(driver)) return true;
  return (options?.max ?? Infinity) - totalCount + idleCount > 1;
}

function ownListen(driver: Driver): PostgresListen {
  return async (channel, onMessage, onEnd) => {
    let isListening = false;
    // `postgres` listens again after a reconnect, and the notifications in between are lost.
    const onListen = (): void => {
      if (isListening) onEnd(new Error("the connection was lost"));
    };
    // PGlite's third argument is a transaction.
    const listening = await driver.listen?.(channel, onMessage, driver.unsafe ? onListen : undefined);
    isListening = true;
    return () => {
      isListening = false;
      return typeof listening === "function"
        ? listening()
        : (listening as { unlisten(): unknown }).unlisten();
    };
  };
}

const pools = new WeakMap<Driver, PoolListeners>();

/** All listeners of a `pg` pool share one connection. With one each, they could leave none for statements. */
class PoolListeners {
  readonly #pool: Driver;
  readonly #listeners = new Set<Listener>();
  readonly #connecting: Promise<PgConnection>;

  constructor(pool: Driver) {
    this.#pool = pool;
    pools.set(pool, this);
    this.#connecting = this.#connect();
  }

  async add(listener: Listener): Promise<() => void> {
    const remove = (): void => {
      if (this.#listeners.delete(listener) && this.#listeners.size === 0) this.#end();
    };
    this.#listeners.add(listener);
    try {
      await (await this.#connecting).query(`listen "${listener.channel}"`);
    } catch (error) {
      remove();
      throw error;
    }
    return remove;
  }

  async #connect(): Promise<PgConnection> {
    const connection = (await this.#pool.connect?.()) as PgConnection;
    connection.on("notification", ({ channel, payload = "" }: { channel: string; payload?: string }) => {
      for (const listener of [...this.#listeners])
        if (listener.channel === channel) listener.onMessage(payload);
    });
    connection.on("error", (error: Error) => this.#end(error));
    connection.on("end", () => this.#end(new Error("the connection was closed")));
    return connection;
  }

  #end(error?: Error): void {
    if (pools.get(this.#pool) !== this) return;
    pools.delete(this.#pool);
    this.#connecting.then(
      (connection) => connection.release(true),
      () => {},
    );
    if (error !== undefined) for (const { onEnd } of [...this.#listeners]) onEnd(error);
  }
}
