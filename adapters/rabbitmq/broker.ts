/**
 * The broker. It is given its library, so that bundlers accept it where that is not installed.
 *
 * @module
 */
import type { AMQPClient } from "@cloudamqp/amqp-client";
import type { Broker, BrokerQueue, Capability, QueueSettings } from "../../src/broker.ts";
import { checkedQueue } from "../kit/checked_queue.ts";
import { type Diagnostics, options } from "../kit/core.ts";
import { checkOptions, textThat } from "../kit/options.ts";
import { RabbitMqClaims } from "./claims.ts";
import { fixedClient } from "./client.ts";
import { RabbitMqConnection } from "./connection.ts";
import { rabbitMqDiagnostics } from "./diagnostics.ts";
import { Publisher, storedName } from "./publisher.ts";
import { RabbitMqQueue } from "./queue.ts";

export interface RabbitMqBrokerOptions {
  /** Such as `amqp://user:password@host/vhost`, or `amqps://` with TLS. */
  readonly url: string;
}

const OPTIONS = options({
  url: textThat((url) => /^amqps?:\/\//i.test(url) && URL.canParse(url), "a URL such as amqp://localhost"),
});

export class BaseRabbitMqBroker implements Broker {
  readonly name = "rabbitmq";
  readonly capabilities: ReadonlySet<Capability> = new Set<Capability>([
    "waits",
    "delay",
    "abandon",
    "dottedNames",
  ]);
  readonly requests = 0;
  /** For claims and acks. If the server lacks memory or disk space, it reads nothing from `#publishing`. */
  readonly #connection: RabbitMqConnection;
  readonly #publishing: RabbitMqConnection;
  readonly #publisher: Publisher;
  readonly #claims = new Map<string, RabbitMqClaims>();
  #closing: Promise<void> | undefined;

  constructor(Library: typeof AMQPClient, options: RabbitMqBrokerOptions) {
    const { url } = checkOptions("the RabbitMQ broker", OPTIONS, options);
    const Client = fixedClient(Library);
    this.#connection = new RabbitMqConnection(Client, new URL(url));
    this.#publishing = new RabbitMqConnection(Client, new URL(url));
    this.#publisher = new Publisher(this.#publishing);
  }

  get isClosed(): boolean {
    return this.#closing !== undefined;
  }

  queue(name: string, settings: QueueSettings): BrokerQueue {
    return checkedQueue(this, name, settings, () => {
      const stored = storedName(name);
      let claims = this.#claims.get(name);
      if (claims === undefined) {
        claims = new RabbitMqClaims(stored, this.#connection, this.#publisher);
        this.#claims.set(name, claims);
      }
      return new RabbitMqQueue(stored, settings, {
        connection: this.#connection,
        publisher: this.#publisher,
        claims,
      });
    });
  }

  diagnostics(requestTimeoutMs: number): Diagnostics {
    return rabbitMqDiagnostics(this.#connection, requestTimeoutMs);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    await Promise.all([...this.#claims.values()].map((claims) => claims.close()));
    await Promise.all([this.#connection.close(), this.#publishing.close()]);
  }
}
