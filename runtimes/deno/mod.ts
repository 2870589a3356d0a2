/**
 * Eddy on Deno: the Platform, brokers by their description, and an HTTP server for the app.
 *
 * @module
 */

import { openSqlite } from "../brokers/node_sqlite.ts";
import { type OpenBroker, openBrokerWith } from "../brokers/open.ts";

export { type Address, type HttpServer, isLoopback, parseAddress } from "../address.ts";
export { type BrokerSpec, chooseBroker, DEFAULT_BROKER, describeBroker } from "../brokers/spec.ts";
export { type DenoPlatformOptions, denoPlatform } from "../platform/deno.ts";
export { type DenoDeployTier, denoDeployLimits } from "../platform/process/deno_limits.ts";
export { type DeployDrainOptions, drainOnDeploy } from "./deploy.ts";
export { serveHttp } from "./http_server.ts";

/** Opens a broker from its description. */
export const openBroker: OpenBroker = openBrokerWith(openSqlite);
