/**
 * Puts an app at a distance from its broker, and loses replies.
 *
 * @module
 */
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import type { Broker } from "../../../src/broker.ts";
import { BrokerError } from "../../../src/errors.ts";
import type { Place } from "./plan.ts";

export class Link {
  place: Place = { oneWayMs: 0, jitterMs: 0, skewMs: 0 };
  /** True if a reply is to get lost. Each has an even chance, so it may be a later one of a call. */
  loses = false;
  stop = (): void => {};

  #delayMs(): number {
    return this.place.oneWayMs + Math.round(this.place.jitterMs * Math.random() ** 2);
  }

  #isLost(): boolean {
    const isLost = this.loses && Math.random() < 0.5;
    if (isLost) this.loses = false;
    return isLost;
  }

  /** Returns a URL that leads to this one through the link. A lost reply ends its connection. */
  async to(url: string): Promise<string> {
    const target = new URL(url);
    const port = Number(target.port);
    const pass = (from: Socket, to: Socket, isReply: boolean) => {
      let sent: Promise<unknown> = Promise.resolve();
      from.setNoDelay(true);
      from.on("error", () => {});
      from.on("close", () => sent.then(() => to.destroy()));
      from.on("data", (bytes) => {
        if (isReply && this.#isLost()) return void from.destroy();
        const ms = this.#delayMs();
        sent = Promise.all([sent, ms > 0 && Bun.sleep(ms)]).then(() => to.write(bytes));
      });
    };
    const server = createServer((client) => {
      const upstream = connect(port, "127.0.0.1");
      pass(client, upstream, false);
      pass(upstream, client, true);
    });
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    this.stop = () => void server.close();
    target.port = String((server.address() as AddressInfo).port);
    return target.href.replace(/\/$/, "");
  }

  /** For a broker in this process, whose calls are delayed instead. */
  around(broker: Broker): Broker {
    const open = broker.queue.bind(broker);
    broker.queue = (...args) =>
      wrapQueue(
        open(...args),
        () => ({}),
        async (verb, call) => {
          await Bun.sleep(this.#delayMs());
          const reply = await call();
          await Bun.sleep(this.#delayMs());
          if (this.#isLost()) throw new BrokerError(broker.name, verb, "The reply was lost");
          return reply;
        },
      );
    return broker;
  }
}
