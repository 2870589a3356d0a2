/**
 * A TCP proxy that counts what passes it.
 *
 * @module
 */
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

/** Returns the server's URL with the proxy's port. `writes` counts the client's packets. */
export async function countingLink(serverUrl: string) {
  const url = new URL(serverUrl);
  const port = Number(url.port);
  const sockets = new Set<Socket>();
  const seen = { bytes: 0, writes: 0 };
  const listener = createServer((client) => {
    const server = connect(port, "127.0.0.1");
    for (const [from, to] of [
      [client, server],
      [server, client],
    ] as const) {
      sockets.add(from.setNoDelay(true));
      from.on("error", () => {}).on("close", () => to.destroy());
      from.on("data", ({ length }) => (seen.bytes += length)).pipe(to);
    }
    client.on("data", () => (seen.writes += 1));
  });
  await new Promise<void>((resolve) => listener.listen(0, "127.0.0.1", resolve));
  url.port = String((listener.address() as AddressInfo).port);
  return {
    url: url.href,
    seen,
    [Symbol.dispose]() {
      for (const socket of sockets) socket.destroy();
      listener.close();
    },
  };
}
