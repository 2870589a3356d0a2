/**
 * Sends a broker's requests to the primary that a cluster or the sentinels name.
 *
 * The primary is looked up before each new connection. While there is none, a request waits, and is sent
 * again until its time is up. That only happens if it has changed nothing, or if it only reads.
 *
 * The library's own clients for clusters and sentinels do not carry the requests. They keep a process alive,
 * and wait for a hanging node without a limit. The one for sentinels also repeats a write after a lost reply.
 *
 * @module
 */
import { setTimeout as later } from "node:timers";
import { closedError } from "../../kit/checked_queue.ts";
import { BrokerRefusedError } from "../../kit/core.ts";
import type { RedisClient, Transport } from "../connection/transport.ts";
import type { RedisNode } from "./address.ts";
import { Outage, Unavailable } from "./errors.ts";
import { type Endpoint, endpointAt } from "./options.ts";
import { TcpTransport } from "./transport.ts";

export interface FoundPrimary {
  readonly primary: RedisNode;
  /** More nodes that can be asked. */
  readonly others: readonly RedisNode[];
}

/** Starts a new lookup of the primary. `announcer` is the node to ask, if one has reported a change. */
export type OnDoubt = (announcer?: Endpoint) => void;

/** The part in which a cluster and sentinels differ. */
export interface PrimaryFinder {
  /**
   * Asks one node for the primary. May call `onDoubt` later, if the answer should be checked.
   *
   * @throws {BrokerError} after `timeoutMs` at the latest.
   */
  find(node: Endpoint, timeoutMs: number, onDoubt: OnDoubt): Promise<FoundPrimary>;
  /** Returns a client whose requests only take effect on the primary. */
  guard?(client: RedisClient): RedisClient;
  close?(): void;
}

/** The verb in the errors of a {@linkcode PrimaryFinder}. */
export const FIND_PRIMARY_VERB = "find the primary";

/** The verbs that may be sent again after a lost reply. The callers decide for all others. */
const REPEATABLE: ReadonlySet<string> = new Set([
  ...["open", "watch", "survey", "list queues", "read the settings"],
  ...["sizes", "overview", "peek", "find", "groups", "readRecords"],
]);
const PAUSE_MS = { first: 5, longest: 200 } as const;
/** One node gets this share of a request's time to name the primary, so that others can be asked too. */
const FIND_SHARE = 1 / 4;
/**
 * No try begins in this last share of a request's time. Its timeout would end the shared connection, and the
 * caller's own deadline would hide the cause.
 */
const LAST_SHARE = 1 / 10;
/** The time between checks of a doubtful primary that have failed, in milliseconds. */
const CHECK_AGAIN_MS = 1_000;

export class FailoverTransport implements Transport {
  readonly #endpoint: Endpoint;
  readonly #finder: PrimaryFinder;
  /** The nodes of the URL, then those that they have named. */
  #nodes: readonly Endpoint[];
  /** Selects the node to ask. It advances after each failure, because that node may know too little. */
  #rotation = 0;
  /** The nodes that have refused a lookup since the last success. A refusal is final once all agree. */
  readonly #refusing = new Set<string>();
  #finding: Promise<void> | undefined;
  #primary: { readonly origin: string; readonly transport: TcpTransport } | undefined;
  #isClosed = false;

  constructor(endpoint: Endpoint, finder: PrimaryFinder) {
    this.#endpoint = endpoint;
    this.#finder = finder;
    this.#nodes = endpoint.nodes.map((node) => endpointAt(endpoint, node));
  }

  client(timeoutMs: number, onRequest: () => void): RedisClient {
    const send = <T>(verb: string, use: (client: RedisClient, to: TcpTransport) => Promise<T>): Promise<T> =>
      this.#persist(verb, timeoutMs, (transport, leftMs) => {
        const direct = transport.client(leftMs, onRequest);
        return use(this.#finder.guard?.(direct) ?? direct, transport);
      });
    let scanned: TcpTransport | undefined;
    const client: RedisClient = {
      origin: this.#endpoint.origin,
      login: "user",
      primary: () => this.#primary?.origin,
      run: (verb, ...script) => send(verb, (primary) => primary.run(verb, ...script)),
      command: (verb, name, ...args) =>
        send(verb, (primary, transport) => {
          if (name !== "SCAN") return primary.command(verb, name, ...args);
          // A cursor means nothing to another server, so the scan begins again there.
          if (scanned !== transport) args[0] = "0";
          scanned = transport;
          return primary.command(verb, name, ...args);
        }),
      // A cluster passes messages to all nodes, but PUBLISH only counts the listeners of its own.
      subscribe: (watch) =>
        this.#persist("watch", timeoutMs, (transport, leftMs) => {
          onRequest();
          return transport.subscriber(client, timeoutMs).subscribe(watch, leftMs);
        }),
    };
    return client;
  }

  close(): void {
    this.#isClosed = true;
    this.#finder.close?.();
    this.#primary?.transport.close();
  }

  /** Calls `attempt` with the primary until it succeeds, must not be repeated, or `timeoutMs` have passed. */
  async #persist<T>(
    verb: string,
    timeoutMs: number,
    attempt: (transport: TcpTransport, leftMs: number) => Promise<T>,
  ): Promise<T> {
    const deadline = performance.now() + timeoutMs;
    const leftMs = (): number => Math.max(0, Math.ceil(deadline - performance.now()));
    const usableMs = (): number => leftMs() - timeoutMs * LAST_SHARE;
    let failure = new Outage(`named no primary within ${timeoutMs} ms`, "unchanged").during(
      verb,
      this.#endpoint.origin,
    );
    for (
      let pauseMs: number = PAUSE_MS.first;
      usableMs() > 0;
      pauseMs = Math.min(2 * pauseMs, PAUSE_MS.longest)
    ) {
      const rotation = this.#rotation;
      try {
        const mustFind = !this.#isClosed && !this.#primary?.transport.isConnected;
        if (mustFind && !(await endsWithin(usableMs(), this.#find(timeoutMs)))) break;
        if (this.#isClosed || this.#primary === undefined) throw closedError("redis", verb);
        return await attempt(this.#primary.transport, leftMs());
      } catch (error) {
        if (rotation === this.#rotation) this.#rotation += 1;
        if (!(error instanceof Unavailable && (error.unchanged || REPEATABLE.has(verb)))) throw error;
        failure = error;
      }
      await new Promise((resolve) => later(resolve, Math.max(0, Math.min(pauseMs, usableMs()))));
    }
    throw failure;
  }

  /** Looks the primary up, unless that is happening already. */
  #find(timeoutMs: number): Promise<void> {
    const node = this.#nodes[this.#rotation % this.#nodes.length] as Endpoint;
    this.#finding ??= this.#finder
      .find(node, Math.ceil(timeoutMs * FIND_SHARE), (announcer) => void this.#check(timeoutMs, announcer))
      .then((found) => (this.#isClosed ? this.close() : this.#follow(found)))
      .catch((error: unknown) => {
        if (!(error instanceof BrokerRefusedError)) throw error;
        this.#refusing.add(node.origin);
        if (this.#nodes.every(({ origin }) => this.#refusing.has(origin))) throw error;
        throw new Unavailable("redis", FIND_PRIMARY_VERB, error.message, { unchanged: true });
      })
      .finally(() => {
        this.#finding = undefined;
      });
    return this.#finding;
  }

  #follow({ primary, others }: FoundPrimary): void {
    this.#refusing.clear();
    const nodes = [...this.#endpoint.nodes, ...others].map((node) => endpointAt(this.#endpoint, node));
    this.#nodes = [...new Map(nodes.map((node) => [node.origin, node])).values()];
    const endpoint = endpointAt(this.#endpoint, primary);
    const former = this.#primary;
    if (former?.origin === endpoint.origin) return;
    this.#primary = { origin: endpoint.origin, transport: new TcpTransport(endpoint) };
    // A former primary that has not sent us away may hold requests back, or accept writes that will be lost.
    if (former?.transport.isConnected) former.transport.disconnect();
    // That ends the subscriptions, and their owners subscribe again.
    former?.transport.close();
  }

  /** Looks the primary up while requests go on. Never rejects. */
  async #check(timeoutMs: number, announcer?: Endpoint): Promise<void> {
    // An answer that is on its way may be older than the doubt.
    await this.#finding?.catch(() => {});
    if (this.#isClosed) return;
    if (announcer) this.#rotation = this.#nodes.findIndex(({ origin }) => origin === announcer.origin);
    await this.#find(timeoutMs).catch(() => {
      this.#rotation += 1;
      later(() => void this.#check(timeoutMs), CHECK_AGAIN_MS).unref();
    });
  }
}

/** Returns false if the work takes longer. Rejects if it fails before. */
function endsWithin(ms: number, work: Promise<void>): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => resolve(false), ms);
    work.then(() => resolve(true), reject).finally(() => clearTimeout(timer));
  });
}
