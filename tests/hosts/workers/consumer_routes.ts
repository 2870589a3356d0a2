/**
 * Routes of the test Workers with which tests control the consumer's object.
 *
 * @module
 */
import type { ConsumerObjectStub } from "../../../runtimes/cloudflare/mod.ts";

/**
 * Handles `/test/start`, `/test/stop`, `/test/poke` and `/test/status`. Returns undefined for other paths.
 */
export async function consumerRoute(
  pathname: string,
  consumer: () => ConsumerObjectStub,
): Promise<Response | undefined> {
  switch (pathname) {
    case "/test/start":
      await consumer().start();
      return Response.json(null);
    case "/test/stop":
      await consumer().stop();
      return Response.json(null);
    case "/test/poke":
      await consumer().poke();
      return Response.json(null);
    case "/test/status":
      return Response.json(await consumer().status());
    default:
      return undefined;
  }
}
