/**
 * The NATS broker for Cloudflare Workers. Unlike that of `mod.ts`, it brings no code for TCP.
 *
 * @module
 */
import {
  AckPolicy,
  connect,
  DiscardPolicy,
  MsgHdrsImpl,
  nkeyAuthenticator,
  nkeys,
  RetentionPolicy,
  StorageType,
  tokenAuthenticator,
  usernamePasswordAuthenticator,
} from "nats.ws";
import { BaseNatsBroker } from "./broker.ts";
import type { NatsLibrary } from "./connection/library.ts";
import type { NatsBrokerOptions } from "./options.ts";

export const NATS_WS: NatsLibrary = {
  AckPolicy,
  connect,
  DiscardPolicy,
  MsgHdrsImpl,
  nkeyAuthenticator,
  nkeys,
  RetentionPolicy,
  StorageType,
  tokenAuthenticator,
  usernamePasswordAuthenticator,
};

export class NatsBroker extends BaseNatsBroker {
  constructor(options: NatsBrokerOptions) {
    super(NATS_WS, options);
  }
}
