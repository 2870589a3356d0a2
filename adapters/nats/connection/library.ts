/**
 * The parts of `nats.ws` that the adapter calls. Only `websocket_broker.ts` imports them from the package.
 *
 * @module
 */
import type * as natsWs from "nats.ws";
import type { FailedDial, NatsConnectError } from "./dial_failure.ts";

/** Opens the sockets that nats.ws uses. */
export interface Transport {
  /** @param given the user's own addresses. */
  open(url: string, given: readonly string[]): WebSocket;
  explain(dial: FailedDial): NatsConnectError;
}

export type NatsLibrary = Pick<
  typeof natsWs,
  | "AckPolicy"
  | "connect"
  | "DiscardPolicy"
  | "MsgHdrsImpl"
  | "nkeyAuthenticator"
  | "nkeys"
  | "RetentionPolicy"
  | "StorageType"
  | "tokenAuthenticator"
  | "usernamePasswordAuthenticator"
> & {
  /** Undefined where there are only WebSockets. */
  readonly tcp?: Transport | undefined;
};

/** Set when the first broker is created. */
export let nats: NatsLibrary;

export function useLibrary(library: NatsLibrary): void {
  nats = library;
}
