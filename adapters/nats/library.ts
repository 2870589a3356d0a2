/**
 * The parts of `nats.ws` that the adapter calls. Only `mod.ts` imports them from the package.
 *
 * @module
 */
import type * as natsWs from "nats.ws";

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
>;

/** Set when the first broker is created. */
export let nats: NatsLibrary;

export function useLibrary(library: NatsLibrary): void {
  nats = library;
}
