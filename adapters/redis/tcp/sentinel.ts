/**
 * Asks a sentinel for the primary, and listens to all of them for a change, because one may hang.
 *
 * A former primary accepts writes for several seconds after a failover, until a sentinel tells it. Those
 * writes are lost, so waiting for its READONLY would be too late.
 *
 * @module
 */
import { type BrokerError, BrokerRefusedError, ignoreRejection } from "../../kit/core.ts";
import { Outage, Unavailable } from "./errors.ts";
import { FIND_PRIMARY_VERB, type FoundPrimary, type OnDoubt, type PrimaryFinder } from "./failover.ts";
import { type Endpoint, endpointAt } from "./options.ts";
import { RedisSocket } from "./socket.ts";

export class SentinelFinder implements PrimaryFinder {
  /** The connection to each sentinel, by its origin. */
  readonly #sockets = new Map<string, RedisSocket>();

  find(node: Endpoint, timeoutMs: number, onDoubt: OnDoubt): Promise<FoundPrimary> {
    const finding = this.#ask(node, timeoutMs, onDoubt);
    for (const other of node.nodes.map((one) => endpointAt(node, one)))
      if (!this.#sockets.get(other.origin)?.isUsable) ignoreRejection(this.#ask(other, timeoutMs, onDoubt));
    return finding;
  }

  async #ask(node: Endpoint, timeoutMs: number, onDoubt: OnDoubt): Promise<FoundPrimary> {
    const { name, ...login } = node.sentinel;
    let isListening = false;
    const socket = new RedisSocket({ ...node, ...login, database: 0 }, timeoutMs, () => {
      if (isListening && this.#sockets.get(node.origin) === socket) onDoubt();
    });
    const former = this.#sockets.get(node.origin);
    this.#sockets.set(node.origin, socket);
    former?.destroy();
    const onSwitch = (text: string): void => {
      if (text.startsWith(`${name} `)) onDoubt(node);
    };
    try {
      // Both commands leave together, so that no change falls between them.
      const [address] = await socket.request(FIND_PRIMARY_VERB, timeoutMs, (client) =>
        Promise.all([
          client.sendCommand<unknown[] | null>(["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name]),
          client.subscribe("+switch-master", onSwitch),
        ]),
      );
      if (address === null) {
        const why = "knows no primary of that name; correct the parameter name in the URL";
        throw new Outage(why, "refused").during(FIND_PRIMARY_VERB, node.origin);
      }
      isListening = true;
      // A connection that subscribes returns bytes.
      return { primary: { host: String(address[0]), port: Number(address[1]) }, others: [] };
    } catch (error) {
      socket.destroy();
      throw explained(error as BrokerError);
    }
  }

  close(): void {
    for (const socket of this.#sockets.values()) socket.destroy();
  }
}

/** The request that waits for the answer has not been sent, so it has changed nothing. */
function explained(error: BrokerError): BrokerError {
  if (!(error instanceof BrokerRefusedError))
    return new Unavailable("redis", FIND_PRIMARY_VERB, error.message, { unchanged: true });
  if (!error.message.includes("password")) return error;
  const why =
    "the sentinel refuses the login; correct the URL's parameters sentinelUsername and sentinelPassword";
  return new BrokerRefusedError("redis", FIND_PRIMARY_VERB, `Cannot ${FIND_PRIMARY_VERB}: ${why}`);
}
