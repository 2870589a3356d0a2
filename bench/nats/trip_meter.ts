/**
 * A proxy that records a NATS client's traffic over WebSocket, round trip by round trip.
 *
 * It holds the server's replies until both sides are quiet, and then passes them on together. So requests
 * share a trip unless one waits for another's reply. The WebSocket's upgrade is the first trip.
 *
 * @module
 */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { until } from "../../tests/support/until.ts";
import { PieceReader } from "../../tests/support/ws_frames.ts";

/** Replies wait no longer than this for a quiet moment, because Eddy repeats unanswered requests. */
const MAX_HOLD_MS = 300;
const SHOWN_LENGTH = 110;

export interface Traffic {
  trips: number;
  bytes: number;
  /** The protocol's messages in both directions, including pings and subscriptions. */
  readonly messages: { readonly trip: number; readonly text: string }[];
}

/** Returns a function that takes one direction's bytes, and reports the start of each message. */
function messageReader(onMessage: (text: string) => void): (bytes: Buffer) => void {
  const pieces = new PieceReader();
  let unread = "";
  return (bytes) => {
    for (const piece of pieces.read(bytes)) {
      const isData = (piece.bytes.readUInt8(0) & 0x0f) <= 2;
      if (isData) unread += piece.text();
    }
    for (let end = unread.indexOf("\r\n"); end >= 0; end = unread.indexOf("\r\n")) {
      const [verb = "", subject = "", ...rest] = unread.slice(0, end).split(" ");
      const length = /^H?(PUB|MSG)$/.test(verb) ? Number(rest.at(-1)) + 2 : 0;
      if (unread.length < end + 2 + length) return;
      const payload = unread.slice(end + 2, end + 2 + Math.min(length, SHOWN_LENGTH)).replace(/\s+/g, " ");
      const shown = /^(\{|_INBOX)/.test(subject) ? verb : `${verb} ${subject}`;
      onMessage(length === 0 ? shown : `${shown} (${length - 2} B) ${payload}`);
      unread = unread.slice(end + 2 + length);
    }
  };
}

export class TripMeter implements Disposable {
  readonly #server: Server;
  #traffic: Traffic = { trips: 0, bytes: 0, messages: [] };
  #connections = 0;

  private constructor(toPort: number, quietMs: number) {
    this.#server = createServer((client) => this.#join(client, connect(toPort, "127.0.0.1"), quietMs));
  }

  static async start(toPort: number, quietMs: number): Promise<TripMeter> {
    const meter = new TripMeter(toPort, quietMs);
    await once(meter.#server.listen(0, "127.0.0.1"), "listening");
    return meter;
  }

  get url(): string {
    return `ws://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** The trips that have ended since the last `take`. */
  get trips(): number {
    return this.#traffic.trips;
  }

  /** Waits until all connections have closed. Returns the traffic since the last call. */
  async take(): Promise<Traffic> {
    await until("the connections have closed", () => this.#connections === 0);
    const traffic = this.#traffic;
    this.#traffic = { trips: 0, bytes: 0, messages: [] };
    return traffic;
  }

  #join(client: Socket, server: Socket, quietMs: number): void {
    const traffic = this.#traffic;
    const held: Buffer[] = [];
    let heldAt = 0;
    let hasAsked = true;
    let timer: ReturnType<typeof setTimeout> | undefined;
    const release = (): void => {
      if (held.length === 0) return;
      if (hasAsked && traffic.messages.some(({ trip, text }) => trip > traffic.trips && text[0] === "<")) {
        traffic.trips += 1;
        hasAsked = false;
      }
      client.write(Buffer.concat(held.splice(0)));
    };
    for (const from of [client, server]) {
      const read = messageReader((text) => {
        hasAsked ||= from === client;
        const trip = traffic.trips + Number(hasAsked);
        traffic.messages.push({ trip, text: `${from === client ? ">" : "<"} ${text}` });
      });
      from.setNoDelay(true).on("error", () => {});
      from.on("data", (bytes: Buffer) => {
        traffic.bytes += bytes.length;
        read(bytes);
        if (from === client) server.write(bytes);
        else if (held.push(bytes) === 1) heldAt = performance.now();
        clearTimeout(timer);
        if (performance.now() - heldAt > MAX_HOLD_MS) release();
        else timer = setTimeout(release, quietMs);
      });
    }
    this.#connections += 1;
    client.on("close", () => server.end());
    server.on("close", () => {
      release();
      client.end();
      this.#connections -= 1;
    });
  }

  [Symbol.dispose](): void {
    this.#server.close();
  }
}
