/**
 * The nats-server of a test file. It starts before the tests and ends after them, and has helpers to open
 * queues.
 *
 * @module
 */
import { afterAll, afterEach, beforeAll } from "bun:test";
import { NatsBroker, type NatsBrokerOptions } from "../../adapters/nats/mod.ts";
import type { BrokerQueue, QueueSettings } from "../../src/broker.ts";
import { type NatsServer, type NatsServerOptions, startNats } from "./nats_server.ts";
import { Operator } from "./nats_tap.ts";

/** Long enough that nothing expires during a test. */
export const LONG: QueueSettings = { leaseMs: 60_000, requestTimeoutMs: 5_000, dedupeWindowMs: 60_000 };

export class NatsFixture {
  readonly #url: (() => string) | undefined;
  #running: { readonly server: NatsServer; readonly operator: Operator } | undefined;
  readonly #opened: NatsBroker[] = [];
  #serial = 0;

  constructor(url: (() => string) | undefined) {
    this.#url = url;
  }

  async start(options?: NatsServerOptions): Promise<void> {
    const server = await startNats(options);
    this.#running = { server, operator: await Operator.connect(server.url) };
  }

  /** Kills the server, and starts it again with its files. */
  async kill(): Promise<void> {
    const { server, operator } = this.#nats;
    await operator.close();
    await server.restart();
    this.#running = { server, operator: await Operator.connect(server.url) };
  }

  async stop(): Promise<void> {
    await this.#running?.operator.close();
    await this.#running?.server.stop();
  }

  get server(): NatsServer {
    return this.#nats.server;
  }

  /** A connection to the server without an adapter. */
  get operator(): Operator {
    return this.#nats.operator;
  }

  /** Creates a broker with its own connection, which is closed after the test. */
  connect(options: Partial<NatsBrokerOptions> = {}): NatsBroker {
    const broker = new NatsBroker({ url: this.#url?.() ?? this.server.url, ...options });
    this.#opened.push(broker);
    return broker;
  }

  /** Opens a queue with its own connection. */
  async open(
    name: string,
    options: Partial<NatsBrokerOptions> = {},
    settings: Partial<QueueSettings> = {},
  ): Promise<BrokerQueue> {
    const queue = this.connect(options).queue(name, { ...LONG, ...settings });
    await queue.open();
    return queue;
  }

  /** Returns an unused queue name. */
  name(): string {
    this.#serial += 1;
    return `queue-${this.#serial}`;
  }

  /** Closes the brokers of a test. */
  async closeAll(): Promise<void> {
    for (const broker of this.#opened.splice(0)) await broker.close();
  }

  get #nats() {
    if (this.#running === undefined) throw new Error("Cannot use the NATS of a test file outside its tests");
    return this.#running;
  }
}

/**
 * Starts one nats-server for all tests of the calling file. Brokers connect to the result of `url`, by
 * default the server itself.
 */
export function natsForFile(url?: () => string, options?: NatsServerOptions): NatsFixture {
  const nats = new NatsFixture(url);
  beforeAll(() => nats.start(options));
  afterEach(() => nats.closeAll());
  afterAll(() => nats.stop());
  return nats;
}
