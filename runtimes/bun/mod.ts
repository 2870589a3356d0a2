/**
 * Eddy on Bun: the Platform, brokers by their description, and an HTTP server for the app.
 *
 * @module
 */

import { openSqlite } from "../brokers/bun_sqlite.ts";
import { type OpenBroker, openBrokerWith } from "../brokers/open.ts";

export { type Address, type HttpServer, isLoopback, parseAddress } from "../address.ts";
export { type BrokerSpec, chooseBroker, DEFAULT_BROKER, describeBroker } from "../brokers/spec.ts";
export { bunPlatform } from "../platform/bun.ts";
export { serveHttp } from "./http_server.ts";

/** Opens a broker from its description. */
export const openBroker: OpenBroker = openBrokerWith(openSqlite);
