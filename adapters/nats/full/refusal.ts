/**
 * The limits at which NATS refuses a message, and the fix for each.
 *
 * @module
 */
import type { StreamInfo } from "nats.ws";
import { BrokerError } from "../../kit/core.ts";

export type StreamLimit = "max_bytes" | "max_msgs";
export type StorageLimit = "account" | "server";
type Limit = StreamLimit | StorageLimit;

/** The server's text for each limit. */
const DESCRIPTIONS: readonly (readonly [Limit, RegExp])[] = [
  ["max_bytes", /^maximum bytes exceeded/],
  ["max_msgs", /^maximum messages (per subject )?exceeded/],
  ["account", /^resource limits exceeded/],
  ["server", /^insufficient (storage )?resources/],
];

export const FULL_STORAGE = {
  account: {
    message: "The storage of the NATS account is full",
    fix: "Raise the account's max_file (max_mem for streams in memory) or your plan, or remove jobs",
  },
  server: {
    message: "The storage of the NATS server is full",
    fix: "Raise the server's max_file_store (max_memory_store for streams in memory), or remove jobs",
  },
} as const;

export class StreamFullError extends BrokerError {
  readonly limit: Limit;

  constructor(verb: string, limit: Limit, why: string) {
    super("nats", verb, `Cannot ${verb}: ${why}`);
    this.limit = limit;
  }
}

/** Returns whose storage is full, if that is the reason for an error. */
export function fullStorageOf(error: unknown): StorageLimit | undefined {
  const limit = error instanceof StreamFullError && error.limit;
  return limit === "account" || limit === "server" ? limit : undefined;
}

/** Returns the error for a message that the server has refused with this text. */
export function refusalOf(verb: string, stream: string, description: string): BrokerError {
  const why = `the stream ${stream} refused the message: ${description.slice(0, 200)}`;
  const [limit] = DESCRIPTIONS.find(([, text]) => text.test(description)) ?? [];
  if (limit === undefined) return new BrokerError("nats", verb, `Cannot ${verb}: ${why}`);
  const { message, fix } =
    limit === "account" || limit === "server"
      ? FULL_STORAGE[limit]
      : { message: "It is full", fix: "Raise the limit of the stream or the server, or remove jobs" };
  return new StreamFullError(verb, limit, `${why}. ${message}. ${fix}`);
}

/** Returns the limit that a stream would exceed with one more message of this size. */
export function exceededLimit({ config, state }: StreamInfo, bytes: number): StreamLimit | undefined {
  if (config.max_msgs > 0 && state.messages >= config.max_msgs) return "max_msgs";
  return config.max_bytes > 0 && state.bytes + bytes >= config.max_bytes ? "max_bytes" : undefined;
}
