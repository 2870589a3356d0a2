/**
 * The transport through which the adapter reaches Redis. `http/transport.ts` and `tcp/` each provide one.
 *
 * @module
 */
import type { BrokerError } from "../../kit/core.ts";

export interface WatchOptions {
  readonly channel: string;
  /** How long to wait for any sign of life before the connection is tested, in milliseconds. */
  readonly silenceMs: number;
  /** Gets the message, or nothing if messages may have been missed. */
  readonly onWake: (text?: string) => void;
  readonly onCancel: (jobId: string) => void;
  /** Called once if the subscription breaks after it was confirmed, but not when it is closed. */
  readonly onEnd: (error: BrokerError) => void;
}

/** Sends each request once. Methods reject with a `BrokerError`, which names the broker's `verb`. */
export interface RedisClient {
  /** Scheme, host and port. */
  readonly origin: string;
  /** The word in messages for whoever has the permissions. */
  readonly login: "token" | "user";
  /** Returns the address of the current primary, if that can change. */
  primary?(): string | undefined;
  /** Runs a Lua script. */
  run(verb: string, text: string, keys: string[], args: string[]): Promise<unknown>;
  /** True once the server has refused a pipeline. Then `runAll` takes a request for each step. */
  readonly lacksPipeline?: boolean;
  /**
   * Runs it once for each list of arguments, in one request. Left out where no host limits requests.
   *
   * @param unpiped returns the steps to run instead if the server refuses pipelines.
   */
  runAll?(
    verb: string,
    text: string,
    keys: string[],
    steps: readonly string[][],
    unpiped?: () => readonly string[][],
  ): Promise<unknown[]>;
  /** Sends one command. */
  command(verb: string, ...command: [string, ...string[]]): Promise<unknown>;
  /** Resolves when Redis has confirmed the subscription. Returns a function that unsubscribes. */
  subscribe(options: WatchOptions): Promise<() => void>;
}

export interface Transport {
  /** Returns a client that calls `onRequest` for each request, and gives it up after `timeoutMs`. */
  client(timeoutMs: number, onRequest: () => void): RedisClient;
  close?(): void;
  /** Default `crypto.randomUUID`. */
  readonly randomId?: (() => string) | undefined;
}
