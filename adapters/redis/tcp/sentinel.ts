/**
 * Asks a sentinel for the primary, and listens to it for a change.
 *
 * A former primary accepts writes for several seconds after a failover, until a sentinel tells it. Those
 * writes are lost, so waiting for its READONLY would be too late.
 *
 * @module
 */
import { type BrokerError, BrokerRefusedError } from "../../../src/errors.ts";
import { Outage, Unavailable } from "./errors.ts";
import { FIND, type Finder, type Found } from "./failover.ts";
import type { Endpoint } from "./options.ts";
import { RedisSocket } from "./socket.ts";

export class SentinelFinder implements Finder {
  /** The connection to the sentinel that was asked last. */
  #socket: RedisSocket | undefined;

  async find(node: Endpoint, timeoutMs: number, onDoubt: () => void): Promise<Found> {
    this.close();
    const { name, ...login } = node.sentinel;
    const socket = new RedisSocket({ ...node, ...login, database: 0 }, timeoutMs, () => {
      if (this.#socket === socket) onDoubt();
    });
    const onSwitch = (text: string): void => {
      if (text.startsWith(`${name} `)) onDoubt();
    };
    try {
      // Both commands leave together, so that no change falls between them.
      const [address] = await socket.request(FIND, timeoutMs, (client) =>
        Promise.all([
          client.sendCommand<unknown[] | null>(["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name]),
          client.subscribe("+switch-master", onSwitch),
        ]),
      );
      if (address === null) {
        const why = "knows no primary of that name; correct the parameter name in the URL";
        throw new Outage(why, "refused").during(FIND, node.origin);
      }
      this.#socket = socket;
      // A connection that subscribes returns bytes.
      return { primary: { host: String(address[0]), port: Number(address[1]) }, others: [] };
    } catch (error) {
      socket.destroy();
      throw explained(error as BrokerError);
    }
  }

  close(): void {
    const socket = this.#socket;
    this.#socket = undefined;
    socket?.destroy();
  }
}

/** The request that waits for the answer has not been sent, so it has changed nothing. */
function explained(error: BrokerError): BrokerError {
  if (!(error instanceof BrokerRefusedError))
    return new Unavailable("redis", FIND, error.message, { unchanged: true });
  if (!error.message.includes("password")) return error;
  const why =
    "the sentinel refuses the login; correct the URL's parameters sentinelUsername and sentinelPassword";
  return new BrokerRefusedError("redis", FIND, `Cannot ${FIND}: ${why}`);
}
