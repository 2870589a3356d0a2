/**
 * A pool of `postgres` that Eddy has made from a URL, and can therefore replace.
 *
 * A gateway may silently forget all connections, as while a serverless host has frozen the process. Each
 * would then cost a statement its whole timeout, and stay in the pool afterwards.
 *
 * @module
 */
import { type PostgresClient, type PostgresListen, type Query, queryFunctionOf } from "./client.ts";
import { listenOf } from "./listen.ts";

type Pool = PostgresClient & { end(limit: { timeout: number }): Promise<void> };

/** How long an ending pool waits for its statements, in seconds. */
const GRACE_SECONDS = 5;

const pools = new WeakMap<PostgresClient, OwnPool>();

/** Returns a client for `PostgresBroker`, which calls `create` again when it needs new connections. */
export function replaceableClient(create: () => Pool): PostgresClient {
  const first = create();
  pools.set(first, new OwnPool(first, create));
  return first;
}

/** Returns undefined for a client of the user's. */
export function ownPoolOf(client: PostgresClient): OwnPool | undefined {
  return pools.get(client);
}

export class OwnPool {
  readonly #create: () => Pool;
  #pool: Pool;
  /** When the current pool got its first reply, by `performance.now()`. */
  #worksSince: number | undefined;
  #isEnded = false;
  /** Each reports to a listener that its connection has ended. */
  readonly #onEnds = new Set<(error: Error) => void>();

  constructor(first: Pool, create: () => Pool) {
    this.#create = create;
    this.#pool = first;
  }

  readonly query: Query = async (text, params, prepare) => {
    const pool = this.#pool;
    const reply = await queryFunctionOf(pool)(text, params, prepare);
    if (pool === this.#pool) this.#worksSince ??= performance.now();
    return reply;
  };

  readonly listen: PostgresListen = async (channel, onMessage, onEnd) => {
    const pool = this.#pool;
    const unlisten = await (listenOf(pool) as PostgresListen)(channel, onMessage, onEnd);
    if (pool !== this.#pool) throw new Error("the connection was replaced");
    this.#onEnds.add(onEnd);
    return () => {
      this.#onEnds.delete(onEnd);
      return unlisten();
    };
  };

  /**
   * Replaces the pool after a timeout, if it had worked before the statement was sent. So a server that is
   * down or locked gets one new pool, and not one for each timeout.
   */
  timedOut(sentAt: number): void {
    if (this.#isEnded || this.#worksSince === undefined || this.#worksSince > sentAt) return;
    const stale = this.#pool;
    this.#pool = this.#create();
    this.#worksSince = undefined;
    for (const onEnd of [...this.#onEnds]) onEnd(new Error("the connection was replaced"));
    stale.end({ timeout: GRACE_SECONDS }).catch(() => {});
  }

  end(): Promise<void> {
    this.#isEnded = true;
    return this.#pool.end({ timeout: GRACE_SECONDS });
  }
}
