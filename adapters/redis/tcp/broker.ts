/**
 * The broker over TCP. It is given its library, so that bundlers accept it where that is not installed.
 *
 * @module
 */
import { BaseRedisBroker } from "../broker.ts";
import { Connection } from "../connection.ts";
import { resolveSettings } from "../settings.ts";
import { type RedisTcpOptions, resolveEndpoint } from "./options.ts";
import { type Library, useLibrary } from "./socket.ts";
import { TcpTransport } from "./transport.ts";

export class TcpBroker extends BaseRedisBroker {
  constructor(library: Library, options: RedisTcpOptions) {
    useLibrary(library);
    const endpoint = resolveEndpoint(options);
    const login = { url: `${endpoint.origin}/${endpoint.database}`, token: endpoint.username };
    const { onEvictions = endpoint.onEvictions ?? "refuse" } = options;
    const settings = resolveSettings({ ...options, onEvictions });
    super(new Connection({ ...settings, ...login }, new TcpTransport(endpoint)));
  }
}
