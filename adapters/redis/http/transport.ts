/**
 * Sends scripts and commands to Redis through `@upstash/redis`.
 *
 * The library builds the commands and reads their replies. The HTTP requests are ours: the library's own
 * follow redirects, are resent without being counted, and put the whole command into error messages. So are
 * the scripts' digests, which the library would compute again for each broker.
 *
 * @module
 */

import type { Redis, Requester, UpstashRequest, UpstashResponse } from "@upstash/redis";
import { toHex } from "../../kit/core.ts";
import {
  badResponse,
  connectionFailure,
  errorReply,
  isUnknownPath,
  RequestFailure,
  refusedToken,
  unknownRefusal,
} from "../connection/errors.ts";
import type { RedisClient, WatchOptions } from "../connection/transport.ts";
import type { KnownScripts } from "./known_scripts.ts";
import { type HttpPool, poolOf } from "./pool.ts";
import { subscribe } from "./subscriber.ts";

export interface HttpClientOptions {
  readonly Redis: typeof Redis;
  readonly url: string;
  readonly token: string;
  /** The variable that the token was read from, for the message if the server refuses it. */
  readonly tokenVariable?: string | undefined;
  readonly timeoutMs: number;
  /** Shared by the clients of one broker. */
  readonly scripts: KnownScripts;
  /** Called for each HTTP request. */
  readonly onRequest: () => void;
  /** Answers the commands in place of a server. */
  readonly request?: Requester["request"] | undefined;
}

interface Post {
  /** Default none. */
  readonly body?: string;
  /** The media type of the response. Default `application/json`. */
  readonly accept?: string;
  readonly signal: AbortSignal;
}

/**
 * After this share of its timeout, a request counts as stalled. The caller's own deadline may come a moment
 * before ours, and its next try must not find another dead connection.
 */
const STALLED_SHARE = 0.8;

/** Upstash lets a script take this long, so each step of a pipeline adds as much to its timeout. */
const MAX_SCRIPT_MS = 250;

/** The error for a pipeline from a server that has none. */
const NO_PIPELINE = "no pipeline";

/** Holds texts and no promises, because the invocations of a Worker must not wait for each other. */
const digests = new Map<string, string>();

async function computeDigest(script: string): Promise<string> {
  const bytes = new Uint8Array(await crypto.subtle.digest("SHA-1", new TextEncoder().encode(script)));
  const digest = toHex(bytes);
  digests.set(script, digest);
  return digest;
}

/** Returns the library's client, but the text `"123"` in a reply stays a text. */
function plainRedis(Library: typeof Redis, requester: Requester): Redis {
  return Object.assign(new Library(requester), { opts: { automaticDeserialization: false } });
}

function isUnknownScript(error = ""): boolean {
  return /noscript/i.test(error);
}

export class HttpClient implements RedisClient {
  readonly login = "token";
  /** Scheme, host and port. */
  readonly origin: string;
  readonly timeoutMs: number;
  lacksPipeline = false;
  readonly #options: HttpClientOptions;
  readonly #pool: HttpPool;
  #redis: Redis | undefined;

  constructor(options: HttpClientOptions) {
    this.origin = new URL(options.url).origin;
    this.timeoutMs = options.timeoutMs;
    this.#options = options;
    this.#pool = poolOf(this.origin);
  }

  /**
   * Runs a Lua script. Sends its text only if Redis is unlikely to know its digest.
   *
   * @param verb the broker's verb, for the error.
   * @throws {BrokerError}
   */
  run(verb: string, text: string, keys: string[], args: string[]): Promise<unknown> {
    return this.#replyTo(verb, this.#evaluate(text, keys, args));
  }

  async #evaluate(text: string, keys: string[], args: string[]): Promise<unknown> {
    this.#redis ??= plainRedis(this.#options.Redis, { request: (request) => this.#request(request) });
    const redis = this.#redis;
    const digest = digests.get(text) ?? (await computeDigest(text));
    const { scripts } = this.#options;
    if (!scripts.triesDigest(digest)) return await redis.eval(text, keys, args);
    return await redis.evalsha(digest, keys, args).catch((error: Error) => {
      if (!isUnknownScript(error.message)) throw error;
      scripts.noteMissing();
      return redis.eval(text, keys, args);
    });
  }

  /**
   * Runs a script several times, in a pipeline if the server has one.
   *
   * @throws {BrokerError} for the first step that failed. Later ones may have run.
   */
  async runAll(
    verb: string,
    text: string,
    keys: string[],
    steps: readonly string[][],
    unpiped: () => readonly string[][] = () => steps,
  ): Promise<unknown[]> {
    const piped = !this.lacksPipeline && (await this.#pipe(verb, text, keys, steps));
    if (piped) return piped;
    const replies: unknown[] = [];
    for (const args of unpiped()) {
      const reply = this.#evaluate(text, keys, args).catch((error: Error) => {
        const { message, outcome } = this.#failureOf(verb, error);
        throw new RequestFailure(message, replies.length > 0 ? "unknown" : outcome);
      });
      replies.push(await this.#replyTo(verb, reply));
    }
    // Set only after success. Otherwise a server that refused every request would seem to lack pipelines.
    this.lacksPipeline = true;
    return replies;
  }

  /** Returns undefined if the server refuses pipelines. */
  async #pipe(
    verb: string,
    text: string,
    keys: string[],
    steps: readonly string[][],
  ): Promise<unknown[] | undefined> {
    const digest = digests.get(text) ?? (await computeDigest(text));
    const send = async (some: readonly string[][], isKnown: boolean): Promise<UpstashResponse<unknown>[]> => {
      const scriptOf = (at: number): string[] => (isKnown || at > 0 ? ["evalsha", digest] : ["eval", text]);
      const body = some.map((args, at) => [...scriptOf(at), keys.length, ...keys, ...args]);
      const { result, error } = await this.#request(
        { path: ["pipeline"], body },
        some.length * MAX_SCRIPT_MS,
      );
      if (Array.isArray(result) && result.length === some.length) return result;
      if (error === NO_PIPELINE) return [];
      throw new Error(error);
    };
    const first = await this.#replyTo(verb, send(steps, this.#options.scripts.triesDigest(digest)));
    if (first.length < steps.length) return undefined;
    const unrun = steps.filter((_, at) => isUnknownScript(first[at]?.error));
    if (unrun.length > 0) this.#options.scripts.noteMissing();
    const second = unrun.length > 0 ? await this.#replyTo(verb, send(unrun, false)) : [];
    const replies = first.map((reply) => (isUnknownScript(reply.error) && second.shift()) || reply);
    const hasWorked = replies.some(({ result }) => Array.isArray(result) && result[0] === "ok");
    return replies.map(({ result, error }) => {
      if (typeof error !== "string") return result;
      const { message, outcome } = this.#errorReply(verb, error);
      const failure = new RequestFailure(message, hasWorked ? "unknown" : outcome);
      throw failure.during(verb, this.origin);
    });
  }

  /**
   * Sends one command.
   *
   * @throws {BrokerError}
   */
  async command(verb: string, ...command: [string, ...string[]]): Promise<unknown> {
    // Older versions of the library have no `exec`.
    const reply = this.#request({ body: command }).then(({ result, error }) => {
      if (error !== undefined) throw new Error(error);
      return result;
    });
    return await this.#replyTo(verb, reply);
  }

  subscribe(options: WatchOptions): Promise<() => void> {
    return subscribe(this, options);
  }

  /**
   * Sends one HTTP request, without following a redirect.
   *
   * @throws {RequestFailure} when the server redirects or refuses the token.
   */
  async post(path: string, { body = "", accept = "application/json", signal }: Post): Promise<Response> {
    const { url, token, tokenVariable, onRequest } = this.#options;
    onRequest();
    const response = await this.#pool.fetch(url + path, {
      method: "POST",
      redirect: "manual",
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json", accept },
      body,
      signal,
    });
    const isRedirect = response.status >= 300 && response.status < 400;
    if (!isRedirect && response.status !== 401) return response;
    await response.body?.cancel();
    if (!isRedirect) throw refusedToken(tokenVariable);
    // The new address is not shown, because it may contain a secret.
    throw new RequestFailure("redirects to another address; set url to that one if you trust it");
  }

  #errorReply(verb: string, text: string): RequestFailure {
    return errorReply(verb, text, this.login, this.#options.tokenVariable);
  }

  /** Anything but our own failure is an error reply. The library throws it with Redis' text. */
  #failureOf(verb: string, error: Error): RequestFailure {
    return error instanceof RequestFailure ? error : this.#errorReply(verb, error.message);
  }

  async #replyTo<T>(verb: string, reply: Promise<T>): Promise<T> {
    try {
      return await reply;
    } catch (error) {
      throw this.#failureOf(verb, error as Error).during(verb, this.origin);
    }
  }

  /** Sends a command of the library's. */
  async #request<T>(request: UpstashRequest, extraMs = 0): Promise<UpstashResponse<T>> {
    const { request: standIn, onRequest, token } = this.#options;
    if (standIn !== undefined) {
      onRequest();
      return await standIn(request);
    }
    const deadline = new AbortController();
    const stalledMs = Math.floor(this.timeoutMs * STALLED_SHARE);
    let timer = setTimeout(() => {
      timer = setTimeout(() => deadline.abort(), this.timeoutMs + extraMs - stalledMs);
      this.#pool.refresh();
    }, stalledMs);
    try {
      const path = request.path?.[0] ? `/${request.path[0]}` : "";
      const body = JSON.stringify(request.body);
      const response = await this.post(path, { body, signal: deadline.signal });
      const text = await response.text();
      if (path === "/pipeline" && isUnknownPath(response.status, text)) return { error: NO_PIPELINE };
      const reply = readReply<T>(text, response);
      const refusal = reply.error && unknownRefusal(response.status, reply.error, `${body} ${token}`);
      if (refusal) throw refusal;
      return reply;
    } catch (error) {
      throw connectionFailure(error, deadline.signal.aborted ? this.timeoutMs + extraMs : undefined);
    } finally {
      clearTimeout(timer);
    }
  }
}

/** @throws {RequestFailure} when the reply is not in Upstash's format. */
function readReply<T>(text: string, { ok, status }: Response): UpstashResponse<T> {
  let reply: { readonly result?: T; readonly error?: unknown };
  try {
    reply = Object(JSON.parse(text));
  } catch {
    throw badResponse(status, `did not answer with JSON (HTTP ${status}); set url to the REST address`);
  }
  // The replies of a pipeline.
  if (Array.isArray(reply)) return { result: reply as T };
  if (typeof reply.error === "string") return { error: reply.error };
  return ok ? { result: reply.result ?? (null as T) } : { error: `HTTP ${status}` };
}
