/**
 * The events of an object whose broker takes requests too. The broker and the handlers of all drains share
 * one count, and a call that does not fit waits for the next event.
 *
 * @module
 */
import { wrapQueue } from "../../../../adapters/kit/wrap_queue.ts";
import type { Broker } from "../../../../src/broker.ts";
import type { SharedRequests } from "../../../../src/loop/budget/renewed_limits.ts";
import { requestMeter } from "../../../platform/cloudflare/request_meter.ts";
import { ObjectEvents } from "../shared/events.ts";

/** Handlers leave this share of the requests, so that leases are renewed until the next event. */
const BROKER_SHARE = 0.12;

export class PacedEvents extends ObjectEvents implements SharedRequests {
  readonly shared: SharedRequests = this;
  /** Handlers wait once this many requests are used. */
  readonly forHandlers: number;
  readonly #limit: number;
  #broker: Pick<Broker, "requests"> = { requests: 0 };
  /** Added to the broker's own count, this gives the requests of the current event. */
  #offset = 0;
  #inFlight = 0;
  /** The broker's calls that began in the current event. */
  #calls = 0;

  constructor(limit: number, wakeBy: (at: number) => void, wallNow: () => number) {
    super(wakeBy, wallNow);
    this.#limit = limit;
    this.forHandlers = Math.ceil(limit * (1 - BROKER_SHARE));
  }

  get used(): number {
    return this.#offset + this.#broker.requests;
  }

  get #hasRoomForCall(): boolean {
    // Each call may need a second request, unless the broker's only one has opened a socket.
    const expected = this.#broker.requests > 1 ? this.#inFlight + 2 : 0;
    // The first call always goes, since running jobs may have reserved all requests of each event.
    return this.#calls === 0 || this.used + expected <= this.#limit;
  }

  spend(requests: number): void {
    this.#offset += requests;
  }

  override began(depth?: number): void {
    this.#offset = -this.#broker.requests;
    this.#calls = 0;
    super.began(depth);
  }

  override async nested<T>(send: (depth: number) => Promise<T>): Promise<T> {
    if (this.used >= this.forHandlers) await this.renew();
    this.spend(1);
    return await super.nested(send);
  }

  /** Returns the broker for one drain. */
  pace(broker: Broker): Broker {
    // Not every broker counts the request that connects it.
    this.spend(1 + this.#broker.requests - broker.requests);
    this.#broker = broker;
    const survey = broker.survey?.bind(broker);
    const noteDrain = broker.noteDrain?.bind(broker);
    return {
      name: broker.name,
      get capabilities() {
        return broker.capabilities;
      },
      get requests() {
        return broker.requests;
      },
      queue: (...args) =>
        wrapQueue(
          broker.queue(...args),
          () => ({}),
          (_, call) => this.#paced(call),
        ),
      ...(survey && { survey: (...args) => this.#paced(() => survey(...args)) }),
      ...(noteDrain && { noteDrain: (...args) => this.#paced(() => noteDrain(...args)) }),
      get hasUpkeep() {
        return broker.hasUpkeep;
      },
      close: () => broker.close(),
    };
  }

  async #paced<T>(call: () => Promise<T>): Promise<T> {
    for (let isRepeated = false; ; isRepeated = true) {
      while (!this.#hasRoomForCall) await this.renew();
      this.#calls += 1;
      this.#inFlight += 1;
      try {
        return await call();
      } catch (error) {
        // Handlers have made requests that Eddy cannot see. Every verb may be sent twice.
        if (isRepeated || !requestMeter.isLimitError(error)) throw error;
      } finally {
        this.#inFlight -= 1;
      }
      await this.renew();
    }
  }
}
