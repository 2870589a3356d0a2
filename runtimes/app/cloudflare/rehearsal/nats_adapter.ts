/**
 * `eddy/adapters/nats` on Cloudflare Workers, which the export condition `workerd` selects.
 *
 * @module
 */
import { NatsBroker as Adapter } from "../../../../adapters/nats/websocket_broker.ts";
import { withRehearsal } from "./imported_adapters.ts";
import { openRehearsedNats } from "./nats_replies.ts";

export { NatsConnectError } from "../../../../adapters/nats/connection/dial_failure.ts";

export const NatsBroker: typeof Adapter = withRehearsal(Adapter, openRehearsedNats);
