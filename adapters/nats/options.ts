/**
 * The options of the NATS broker, with their defaults and checks.
 *
 * @module
 */

import type { Authenticator } from "nats.ws";
import { InvalidOptionError } from "../../src/errors.ts";
import { assertKnownFields, isRecord, kindOf } from "../../src/util/validate.ts";
import { checkFunction, checkOptions, checkText, checkTimerMs, checkWhole } from "../kit/checks.ts";
import { type LoginOptions, readLogin } from "./login.ts";

/** An existing stream and consumer that provide jobs for a queue. */
export interface NatsSource {
  readonly stream: string;
  /** A durable pull consumer of that stream. */
  readonly consumer: string;
}

export interface NatsBrokerOptions extends LoginOptions {
  /**
   * The address of a server's WebSocket listener, `ws://…` or `wss://…`, without credentials. Pass several
   * for several nodes of one cluster. The other nodes are learned from the first one that responds.
   */
  readonly url: string | readonly string[];
  /**
   * The beginning of the streams' names, and in lower case that of the subjects: letters, digits, `_` and
   * `-`. Prefixes must differ in more than upper and lower case. Default `EDDY`.
   */
  readonly prefix?: string | undefined;
  /**
   * How new streams are stored. With `memory`, all jobs are lost when the server restarts. Default `file`.
   */
  readonly storage?: "file" | "memory" | undefined;
  /** The number of nodes that store each new queue. With 3, one of them may fail. Default 1. */
  readonly replicas?: number | undefined;
  /**
   * The size of each new stream in bytes, at least 1,024. A full one refuses new jobs.
   * Default: no limit, or a share of the account's storage if the account requires a size.
   */
  readonly maxBytes?: number | undefined;
  /**
   * True to index the jobs that this broker enqueues, so that plain jobs can be cancelled too, and
   * found in a backlog of any size. Such jobs cost more round trips. Default false.
   */
  readonly index?: boolean | undefined;
  /**
   * Existing streams and consumers, by queue. Their messages become jobs of the queue, and are removed when
   * they are done. Misspelt queue names are not noticed.
   */
  readonly sources?: Readonly<Record<string, NatsSource>> | undefined;
  /** The time limit for connecting to one server, in milliseconds. Default 2,000. */
  readonly connectTimeoutMs?: number | undefined;
  /**
   * The interval of pings to the server, in milliseconds. After two unanswered pings the client reconnects.
   * Default 1,500.
   */
  readonly pingEveryMs?: number | undefined;
  /**
   * The longest pause between attempts to connect, in milliseconds. Pauses start at 50 ms and are random.
   * Default 1,000.
   */
  readonly reconnectMaxMs?: number | undefined;
  /**
   * How long the server may take to answer a ping, in milliseconds. Rounded up to whole intervals of pings.
   *
   * @deprecated Use `pingEveryMs`.
   */
  readonly pongWithinMs?: number | undefined;
  /**
   * The lowest `max_deliver` that a source's consumer may have. Must be above `maxAttempts`. Default 1,000.
   *
   * @deprecated Set the consumer's `max_deliver` to -1.
   */
  readonly leastMaxDeliver?: number | undefined;
  /** Called with each warning once, for example about an old cluster. Default: `console.warn`. */
  readonly onWarning?: ((text: string) => void) | undefined;
  /** Opens a WebSocket. Default: the runtime's own. You can pass a Platform's `openWebSocket`. */
  readonly openWebSocket?: ((url: string) => WebSocket) | undefined;
  /** Returns monotonic milliseconds. Default `performance.now()`. */
  readonly now?: (() => number) | undefined;
  /** Returns a number in [0, 1). Default `Math.random()`. */
  readonly random?: (() => number) | undefined;
}

export interface ResolvedNatsOptions {
  readonly urls: readonly string[];
  /** The login. Undefined if there is none. */
  readonly login: Authenticator | undefined;
  readonly prefix: string;
  readonly storage: "file" | "memory";
  readonly replicas: number;
  readonly maxBytes: number | undefined;
  readonly index: boolean;
  readonly sources: Readonly<Record<string, NatsSource>>;
  readonly connectTimeoutMs: number;
  readonly pingEveryMs: number;
  readonly pongWithinMs: number;
  readonly leastMaxDeliver: number;
  readonly reconnectMaxMs: number;
  readonly onWarning: (text: string) => void;
  readonly openWebSocket: (url: string) => WebSocket;
  readonly now: () => number;
  readonly random: () => number;
}

/**
 * A connection is dead when this many pings are unanswered. With one, a handler that blocks the event loop
 * would look like a dead server.
 */
const PINGS_UNANSWERED = 2;
const WHAT = "the NATS broker";
const OPTION_FIELDS: ReadonlySet<string> = new Set<keyof NatsBrokerOptions>([
  "url",
  "token",
  "user",
  "password",
  "nkeySeed",
  "credentials",
  "prefix",
  "storage",
  "replicas",
  "maxBytes",
  "index",
  "sources",
  "connectTimeoutMs",
  "pingEveryMs",
  "pongWithinMs",
  "leastMaxDeliver",
  "reconnectMaxMs",
  "onWarning",
  "openWebSocket",
  "now",
  "random",
]);
const SOURCE_FIELDS: ReadonlySet<string> = new Set<keyof NatsSource>(["stream", "consumer"]);
const PREFIX = /^[A-Za-z0-9_-]{1,60}$/;
/** Matches names that are valid for streams, consumers and parts of subjects. */
const NAME = /^[^\s.*>/\\]{1,200}$/;

/**
 * Returns the options with defaults.
 *
 * @throws {TypeError} when an option is unknown or invalid. The message contains no address or credential.
 * @throws {RangeError} when a number is out of range.
 */
export function resolveNatsOptions(options: NatsBrokerOptions): ResolvedNatsOptions {
  checkOptions(WHAT, options, "{ url }");
  assertKnownFields(`use ${WHAT}`, "", options, OPTION_FIELDS);
  const urls = readUrls(options.url);
  const prefix = options.prefix ?? "EDDY";
  if (typeof prefix !== "string" || !PREFIX.test(prefix))
    refuse("prefix is invalid. Use 1 to 60 characters of A-Z a-z 0-9 _ -");
  const storage = options.storage ?? "file";
  if (storage !== "file" && storage !== "memory") refuse('storage is neither "file" nor "memory"');
  const { onWarning = (text: string) => console.warn(text) } = options;
  checkFunction(WHAT, "onWarning", onWarning, "(text) => console.warn(text)");
  const { openWebSocket = (url: string) => new WebSocket(url) } = options;
  checkFunction(WHAT, "openWebSocket", openWebSocket, "(url) => new WebSocket(url)");
  const { now = () => performance.now(), random = () => Math.random() } = options;
  checkFunction(WHAT, "now", now, "() => performance.now()");
  checkFunction(WHAT, "random", random, "() => Math.random()");
  const pingEveryMs = checkTimerMs(WHAT, "pingEveryMs", options.pingEveryMs ?? 1_500);
  const { pongWithinMs, index = false } = options;
  if (typeof index !== "boolean") refuse(`index is ${kindOf(index)}. Pass true or false`);
  return Object.freeze<ResolvedNatsOptions>({
    urls: Object.freeze(urls),
    login: readLogin(options),
    prefix,
    storage,
    index,
    replicas: checkWhole(WHAT, "replicas", options.replicas ?? 1, 1, 5),
    maxBytes:
      options.maxBytes === undefined ? undefined : checkWhole(WHAT, "maxBytes", options.maxBytes, 1024),
    sources: Object.freeze(checkSources(options.sources)),
    connectTimeoutMs: checkTimerMs(WHAT, "connectTimeoutMs", options.connectTimeoutMs ?? 2_000),
    pingEveryMs,
    pongWithinMs:
      pongWithinMs === undefined
        ? PINGS_UNANSWERED * pingEveryMs
        : checkTimerMs(WHAT, "pongWithinMs", pongWithinMs),
    leastMaxDeliver: checkWhole(WHAT, "leastMaxDeliver", options.leastMaxDeliver ?? 1_000, 1),
    reconnectMaxMs: checkTimerMs(WHAT, "reconnectMaxMs", options.reconnectMaxMs ?? 1_000),
    onWarning,
    openWebSocket,
    now,
    random,
  });
}

function readUrls(given: unknown): readonly string[] {
  const list: readonly unknown[] = Array.isArray(given) ? given : [given];
  const fix = "give the address of a WebSocket listener as a text, as in wss://host";
  if (list.length === 0) refuse(`url is an empty array; ${fix}`);
  return list.map((one) => checkUrl(checkText(WHAT, list === given ? "one of url" : "url", one, fix)));
}

function checkUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || (url.protocol !== "ws:" && url.protocol !== "wss:")) {
    refuse("url is not a ws:// or wss:// address. Pass the address of the server's WebSocket listener");
  }
  if (url.username !== "" || url.password !== "") {
    refuse("url contains credentials. Pass them as token, user and password, nkeySeed or credentials");
  }
  if (url.hash !== "") refuse("url has a fragment (#…). Remove the fragment");
  return tidyUrl(text);
}

/** Returns an address in its normal form, so that two can be compared. */
export function tidyUrl(url: string): string {
  return new URL(url).href.replace(/\/$/, "");
}

function checkSources(sources: NatsBrokerOptions["sources"] = {}): Record<string, NatsSource> {
  // Without a prototype, because a queue may be called "constructor".
  const checked: Record<string, NatsSource> = Object.create(null);
  if (!isRecord(sources))
    refuse(`sources is ${kindOf(sources)}. Pass an object with a source for each queue`);
  for (const [queue, source] of Object.entries(sources)) {
    const { stream, consumer } = source ?? {};
    if (!isName(stream) || !isName(consumer)) {
      refuse(
        `sources.${queue.slice(0, 60)} has no valid stream and consumer. Set both, without . * > / or spaces`,
      );
    }
    assertKnownFields(`use ${WHAT}`, `sources.${queue.slice(0, 60)}`, source, SOURCE_FIELDS);
    checked[queue] = Object.freeze({ stream, consumer });
  }
  return checked;
}

function isName(text: unknown): text is string {
  return typeof text === "string" && NAME.test(text);
}

function refuse(why: string): never {
  throw new InvalidOptionError(`Cannot use ${WHAT}: ${why}`);
}
