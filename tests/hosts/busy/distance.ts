/** Puts a server 10 ms away. Unlike the link of the benches, it does not spin to be exact. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

const ONE_WAY_MS = 5;

function pass(from: Socket, to: Socket): void {
  from.setNoDelay(true);
  from.on("data", (bytes) => setTimeout(() => to.write(bytes), ONE_WAY_MS));
  from.on("close", () => setTimeout(() => to.end(), ONE_WAY_MS));
  from.on("error", () => {});
}

/** Returns the URL to use instead of this local one. */
export async function farAway(local: string, stack: AsyncDisposableStack): Promise<string> {
  const url = new URL(local);
  const port = Number(url.port);
  const link = createServer((near) => {
    const far = connect(port, "127.0.0.1");
    pass(near, far);
    pass(far, near);
  });
  await once(link.listen(0, "127.0.0.1"), "listening");
  stack.defer(() => void link.close());
  url.port = String((link.address() as AddressInfo).port);
  return url.href;
}
