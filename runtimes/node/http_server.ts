/**
 * Serves the HTTP app on Node.
 *
 * @module
 */
import { once } from "node:events";
import type { Server } from "node:http";
import { type AddressInfo, Server as TcpServer } from "node:net";
import {
  type Address,
  CONNECTIONS,
  cannotListen,
  type FetchHandler,
  type HttpServer,
  shownAddress,
  stoppingResponse,
} from "../address.ts";
import { InFlight } from "../in_flight.ts";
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
    const unlessStopped = (request: Request, connection: object): ReturnType<FetchHandler> => {
      CONNECTIONS.set(request, connection);
      // Hono apps that are served directly get it as their `env`.
      return server.listening ? Reflect.apply(fetch, undefined, [request, connection]) : stoppingResponse();
    };
    server = createAdaptorServer({ fetch: unlessStopped, overrideGlobalObjects: false }) as Server;
  } catch (error) {
    return refuseMissingPackage("@hono/node-server", error, "node");
  }
  const inFlight = new InFlight();
  server.on("request", (request, response) => {
    inFlight.add(once(response, "close"));
    response.once("finish", () => {
      // A body that was read only in part stays paused. The connection's next request would then be reset.
      if (response.statusCode === 413) request.removeAllListeners("data").resume();
    });
  });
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
      // Node's HTTP server cuts responses that are still being written when it closes. Its base class does not.
      if ("Bun" in globalThis || "Deno" in globalThis) server.close();
      else TcpServer.prototype.close.call(server);
      await inFlight.finish(waitMs);
      server.closeAllConnections();
      server.close();
      await closed;
    },
  };
}
