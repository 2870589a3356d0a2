/**
 * A TCP proxy that passes a server's bytes on at a fixed rate. The rest stays pending at the server.
 *
 * @module
 */
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

export async function slowLink(port: number, bitsPerSecond: number) {
  const sockets = new Set<Socket>();
  const seen = { bytes: 0, connections: 0 };
  const listener = createServer((client) => {
    seen.connections += 1;
    const server = connect(port, "127.0.0.1");
    for (const [one, other] of [
      [client, server],
      [server, client],
    ]) {
      sockets.add(one.setNoDelay(true));
      one.on("error", () => {}).on("close", () => other.destroy());
    }
    client.pipe(server);
    let freeAt = 0;
    server.on("data", (bytes) => {
      seen.bytes += bytes.length;
      client.write(bytes);
      const now = performance.now();
      freeAt = Math.max(freeAt, now) + (bytes.length * 8_000) / bitsPerSecond;
      if (freeAt - now < 5) return;
      server.pause();
      setTimeout(() => server.resume(), freeAt - now);
    });
  });
  await new Promise<void>((resolve) => listener.listen(0, "127.0.0.1", resolve));
  return {
    url: `ws://127.0.0.1:${(listener.address() as AddressInfo).port}`,
    seen,
    [Symbol.dispose]() {
      for (const socket of sockets) socket.destroy();
      listener.close();
    },
  };
}
