/**
 * Serves the HTTP app on Node.
 *
 * @module
 */
import { once } from "node:events";
import type { Server } from "node:http";
import type { AddressInfo } from "node:net";
import { type Address, cannotListen, type FetchHandler, type HttpServer, shownAddress } from "../address.ts";
import { assertImported, refuseMissingPackage } from "../platform/shared/missing_package.ts";

/**
 * Listens on an address.
 *
 * @throws {RangeError} if the address is taken or not allowed.
 * @throws {TypeError} if the package `@hono/node-server` is not installed.
 */
export async function serveHttp(address: Address, fetch: FetchHandler): Promise<HttpServer> {
  let server: Server;
  try {
    const { createAdaptorServer } = await import("@hono/node-server");
    assertImported("@hono/node-server", createAdaptorServer);
    server = createAdaptorServer({ fetch, overrideGlobalObjects: false }) as Server;
  } catch (error) {
    return refuseMissingPackage("@hono/node-server", error, "node");
  }
  server.listen(address.port, address.host);
  try {
    await once(server, "listening");
  } catch (cause) {
    throw cannotListen(address, cause);
  }
  const { port } = server.address() as AddressInfo;
  return {
    url: `http://${shownAddress(address.host, port)}`,
    async stop(waitMs) {
      const closed = once(server, "close");
      server.close();
      const timer = setTimeout(() => server.closeAllConnections(), waitMs);
      await closed;
      clearTimeout(timer);
    },
  };
}
