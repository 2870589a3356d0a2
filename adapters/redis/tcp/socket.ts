/**
 * One connection of `@redis/client`, from its login to its first failure.
 *
 * The library neither reconnects nor queues commands here. So a request that has failed is never sent later,
 * and the caller alone decides on retries.
 *
 * @module
 */
import { isIP } from "node:net";
import { checkServerIdentity, type PeerCertificate } from "node:tls";
import type * as redis from "@redis/client";
import { connectionFailure, RequestFailure } from "../connection/errors.ts";
import {
  isFromReplica,
  isNotPrimary,
  Outage,
  passingFailure,
  replyFailure,
  socketFailure,
} from "./errors.ts";
import type { Endpoint } from "./options.ts";

export type RedisLibrary = Pick<typeof redis, "createClient" | "createCluster" | "ErrorReply">;
export type LibraryClient = ReturnType<RedisLibrary["createClient"]>;

type ClientOptions = redis.RedisClientOptions<
  redis.RedisModules,
  redis.RedisFunctions,
  redis.RedisScripts,
  2
>;

let createClient: RedisLibrary["createClient"];
let ErrorReply: RedisLibrary["ErrorReply"];

/** Call this before the first socket is created. */
export function useLibrary(library: RedisLibrary): void {
  ({ createClient, ErrorReply } = library);
}

/** Returns the library's options for one connection. The signal ends its socket. */
export function clientOptions(
  endpoint: Endpoint,
  connectTimeout: number,
  signal: AbortSignal,
): ClientOptions {
  const { host, port, family, username, password, database } = endpoint;
  const plain = {
    host,
    port,
    ...(family !== 0 && { family }),
    connectTimeout,
    reconnectStrategy: false,
    signal,
  } as const;
  // Providers route by the server's name, which Node does not send by itself.
  const identity = isIP(host) === 0 ? { servername: host } : identityOfAddress(endpoint);
  const secure = { tls: true, ...identity, ...endpoint.tls } as const;
  return {
    socket: endpoint.isTls ? { ...plain, ...secure } : plain,
    ...(username !== "" && { username }),
    password,
    database,
    RESP: 2,
    disableClientInfo: true,
    disableOfflineQueue: true,
    commandOptions: { timeout: 0 },
  };
}

/** A node that was announced by its IP address may have a certificate for that, or for a host of the URL. */
function identityOfAddress({ host, nodes, tls }: Endpoint): object {
  const names = nodes.map((node) => node.host).filter((name) => isIP(name) === 0);
  if (names.length === 0 || tls.servername !== undefined) return {};
  return {
    checkServerIdentity(_: string, certificate: PeerCertificate): Error | undefined {
      const errors = [host, ...names].map((name) => checkServerIdentity(name, certificate));
      return errors.includes(undefined) ? undefined : errors[0];
    },
  };
}

export class RedisSocket {
  readonly #client: LibraryClient;
  readonly #endpoint: Endpoint;
  readonly #onEnd: () => void;
  /** Resolves after the login, or when the connection has ended. */
  readonly #connecting = Promise.withResolvers<void>();
  /**
   * Ends a socket that is still connecting. A socket with a signal also keeps a listener for errors. The
   * library does not always have one, and on Deno a TLS alert would then end the process.
   */
  readonly #ending = new AbortController();
  /** Why the connection ended. */
  #failure: RequestFailure | undefined;
  #isRetired = false;
  #inFlight = 0;

  /** Starts to connect. `onEnd` is called once, however the connection ends. */
  constructor(endpoint: Endpoint, connectTimeout: number, onEnd: () => void = () => {}) {
    this.#endpoint = endpoint;
    this.#onEnd = onEnd;
    const options = clientOptions(endpoint, connectTimeout, this.#ending.signal);
    this.#client = createClient(options) as unknown as LibraryClient;
    const fail = (error: unknown): void => this.#end(requestFailureOf("open", error));
    this.#client.on("error", fail);
    // Only the timer of a request keeps the process alive, so a script that enqueues ends by itself.
    this.#client.unref();
    this.#client.connect().then(() => this.#connecting.resolve(), fail);
  }

  /** False if further requests need a new connection. */
  get isUsable(): boolean {
    return this.#failure === undefined && !this.#isRetired;
  }

  /**
   * Calls `send` after the login, and returns its reply. A timeout ends the connection: replies come in
   * order, so later requests would wait too, and a half-open socket gives no other sign.
   *
   * @throws {BrokerError}
   */
  async request<T>(verb: string, timeoutMs: number, send: (client: LibraryClient) => Promise<T>): Promise<T> {
    const { origin, group } = this.#endpoint;
    const timer = setTimeout(() => this.#end(connectionFailure(undefined, timeoutMs)), timeoutMs);
    this.#inFlight += 1;
    try {
      await this.#connecting.promise;
      if (this.#failure === undefined) return await send(this.#client);
    } catch (error) {
      const reply = error instanceof ErrorReply ? error.message : "";
      // After a failover, a new connection leads to the new primary.
      if (group ? isNotPrimary(reply) : isFromReplica(reply)) this.#isRetired = true;
      const passing = group && passingFailure(reply);
      throw (this.#failure ?? passing ?? requestFailureOf(verb, error)).during(verb, origin);
    } finally {
      clearTimeout(timer);
      this.#inFlight -= 1;
      if (this.#isRetired) this.retire();
    }
    const { message, outcome } = this.#failure;
    throw new Outage(message, outcome === "refused" ? outcome : "unchanged").during(verb, origin);
  }

  /** Closes the connection as soon as no request is in flight. */
  retire(): void {
    this.#isRetired = true;
    if (this.#inFlight === 0) this.destroy();
  }

  destroy(): void {
    this.#end(new RequestFailure("was disconnected"));
  }

  #end(failure: RequestFailure): void {
    if (this.#failure !== undefined) return;
    this.#failure = new Outage(failure.message, failure.outcome);
    this.#connecting.resolve();
    this.#client.destroy();
    this.#ending.abort();
    this.#onEnd();
  }
}

/** Returns the failure for an error of the library. */
export function requestFailureOf(verb: string, error: unknown): RequestFailure {
  return error instanceof ErrorReply ? replyFailure(verb, error.message) : socketFailure(error);
}
