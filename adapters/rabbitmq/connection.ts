/**
 * The AMQP connection of a broker, with its channels and errors.
 *
 * @module
 */
import type { AMQPChannel, AMQPClient } from "@cloudamqp/amqp-client";
import { BrokerError, BrokerRefusedError } from "../kit/core.ts";

/**
 * The server ends a connection that was silent for two to three of these times. The client does so after one.
 */
const HEARTBEAT_SECONDS = 30;

/** The largest AMQP frame, as on the server. The headers of a job have to fit into one. */
const FRAME_BYTES = 131_072;

/** How long a connection may take to close, in milliseconds. */
const CLOSE_MS = 2_000;

/** Opens the connection when it is first needed, and again after it was lost. */
export class RabbitMqConnection {
  readonly #Client: typeof AMQPClient;
  readonly #url: string;
  #client: Promise<AMQPClient> | undefined;
  /** The same, once it has logged in. */
  #connected: AMQPClient | undefined;
  /** Open channels that no lease uses. */
  readonly #idle: AMQPChannel[] = [];
  #isClosed = false;

  constructor(Client: typeof AMQPClient, url: URL) {
    this.#Client = Client;
    const withDefaults = new URL(url);
    for (const [name, value] of [
      ["heartbeat", HEARTBEAT_SECONDS],
      ["frameMax", FRAME_BYTES],
      ["name", "eddy"],
    ] as const) {
      if (!url.searchParams.has(name)) withDefaults.searchParams.set(name, String(value));
    }
    this.#url = withDefaults.href;
  }

  /** Returns a channel for one lease. Hand it to `reuse` when all of its jobs are settled. */
  async channel(): Promise<AMQPChannel> {
    for (let idle = this.#idle.pop(); idle !== undefined; idle = this.#idle.pop()) {
      if (!idle.closed) return idle;
    }
    return this.newChannel();
  }

  async newChannel(): Promise<AMQPChannel> {
    if (this.#isClosed) throw new Error("the broker is closed");
    this.#client ??= this.#connect();
    const opening = this.#client;
    const client = await opening.catch(() => undefined);
    if (client !== undefined && !client.closed) return client.channel();
    if (this.#client === opening) this.#client = undefined;
    // Throws the error, or connects again.
    return client === undefined ? opening.then((one) => one.channel()) : this.newChannel();
  }

  reuse(channel: AMQPChannel): void {
    if (!channel.closed) this.#idle.push(channel);
  }

  /**
   * Like `withinTimeout`. Also drops the connection if the server has sent nothing meanwhile, because a
   * gateway may have forgotten it. That would end all leases, so it is only for the connection that
   * publishes.
   */
  async orDrop<T>(verb: string, timeoutMs: number, work: Promise<T>): Promise<T> {
    const client = this.#connected;
    const bytesRead = client?.socket?.bytesRead;
    try {
      return await withinTimeout(verb, timeoutMs, work);
    } catch (error) {
      // A server that lacks memory or disk space would block the next connection too.
      const isSilent = client?.socket?.bytesRead === bytesRead && !client?.blocked;
      if (error instanceof LateError && isSilent && client !== undefined && client === this.#connected) {
        this.#client = undefined;
        this.#connected = undefined;
        client.socket?.destroy();
        closeChannels(client);
      }
      throw error;
    }
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    const client = await this.#client?.catch(() => undefined);
    if (client === undefined || client.closed) return;
    await pauseUntil(CLOSE_MS, client.close());
    client.socket?.destroy();
  }

  async #connect(): Promise<AMQPClient> {
    const client = new this.#Client(this.#url);
    this.#connected = undefined;
    try {
      await client.connect();
      // Version 3 of the client leaves its channels open, and their calls unanswered.
      client.socket?.once("close", () => closeChannels(client));
      this.#connected = client;
      return client;
    } catch (error) {
      client.socket?.destroy();
      throw error;
    }
  }
}

function closeChannels(client: AMQPClient): void {
  for (const channel of client.channels) channel?.setClosed(new Error("the connection was lost"));
}

/**
 * Closes a channel without waiting for it. The client's `close` never ends if the connection is lost
 * meanwhile.
 */
export function closeSoon(channel: AMQPChannel): void {
  if (!channel.closed) channel.close().catch(() => {});
}

/** Resolves after this time, or as soon as `work` has ended in any way. */
export function pauseUntil(ms: number, work?: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, ms);
    const end = () => {
      clearTimeout(timer);
      resolve();
    };
    work?.then(end, end);
  });
}

/** Returns the reply code of the server, such as 404 for a missing queue. */
export function replyCode(error: unknown): number | undefined {
  const code = /\((\d{3})\)$/.exec(String(Object(error).message))?.[1];
  return code === undefined ? undefined : Number(code);
}

const REFUSED: Readonly<Record<number, string>> = {
  403: "the server refuses the user. Check the name and the password",
  530: "the server refuses the virtual host. Check the path of the URL",
};

/** Returns why the server refuses a queue or an exchange, such as a missing permission. */
function denialOf(error: unknown): string | undefined {
  return /ACCESS_REFUSED - (?!Login)(.*) \(403\)$/.exec(String(Object(error).message))?.[1];
}

/**
 * Returns the error for callers. The client's error is not its cause, because it holds the connection, which
 * has the password.
 */
function rabbitMqError(verb: string, error: unknown): Error {
  if (error instanceof BrokerError || error instanceof RangeError) return error;
  const refused = denialOf(error) ?? REFUSED[replyCode(error) ?? 0];
  if (refused !== undefined) return new BrokerRefusedError("rabbitmq", verb, `Cannot ${verb}: ${refused}`);
  return new BrokerError("rabbitmq", verb, `Cannot ${verb}: ${String(Object(error).message)}`);
}

/** The server did not respond in time. */
export class LateError extends BrokerError {}

/** Rejects with an error for callers, at the latest after `timeoutMs`. */
export async function withinTimeout<T>(verb: string, timeoutMs: number, work: Promise<T>): Promise<T> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<never>((_, reject) => {
    const error = new LateError("rabbitmq", verb, `Cannot ${verb}: no response within ${timeoutMs} ms`);
    timer = setTimeout(() => reject(error), timeoutMs);
  });
  try {
    return await Promise.race([work, late]);
  } catch (error) {
    throw rabbitMqError(verb, error);
  } finally {
    clearTimeout(timer);
  }
}
