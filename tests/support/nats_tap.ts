/**
 * Reads the messages from a client to a nats-server before they are masked, and sends requests without an
 * adapter.
 *
 * @module
 */
import { connect, type NatsConnection } from "nats.ws";

/** A WebSocket that passes its outgoing frames to `seen` as text before it sends them. */
export function tapped(seen: (text: string) => void): (url: string) => WebSocket {
  return (url) => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    socket.send = (data) => {
      seen(new TextDecoder().decode(data as Uint8Array));
      send(data);
    };
    return socket;
  };
}

/** Like `tapped`, but `seen` gets all that was sent since the server's last message. */
export function tappedBursts(seen: (text: string) => void): (url: string) => WebSocket {
  return (url) => {
    let burst = "";
    const socket = tapped((text) => {
      burst += text;
      seen(burst);
    })(url);
    socket.addEventListener("message", () => {
      burst = "";
    });
    return socket;
  };
}

/** A WebSocket that waits for `before` each time before it sends a frame. Frames keep their order. */
export function gated(before: (text: string) => Promise<void>): (url: string) => WebSocket {
  return (url) => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    let sending = Promise.resolve();
    socket.send = (data) => {
      const frame = (data as Uint8Array).slice();
      sending = sending.then(() => before(new TextDecoder().decode(frame))).then(() => send(frame));
    };
    return socket;
  };
}

/** A WebSocket that gets no notifications about queues, as if they were all late. */
export function deaf(url: string): WebSocket {
  const socket = new WebSocket(url);
  const send = socket.send.bind(socket);
  socket.send = (data) => {
    const text = Buffer.from(data as Uint8Array<ArrayBuffer>).toString("latin1");
    send(Buffer.from(text.replace(/^SUB eddy\./gm, "SUB none."), "latin1"));
  };
  return socket;
}

/** The response of a cluster to a message whose first copy is not committed yet. */
export const UNCOMMITTED = {
  error: { code: 409, err_code: 10158, description: "duplicate message id is in process" },
} as const;

const PUBLISHED = /^H?PUB (\S+) (\S+) (?:\d+ )?(\d+)$/;
const SUBSCRIBED = /^SUB (\S+)[*>] (\d+)$/;

/**
 * Opens WebSockets that drop some messages. The sender gets `answer` instead of the server's response.
 *
 * @param isLost receives the subject of each message that expects a response.
 */
export function losing(isLost: (subject: string) => boolean, answer: object): (url: string) => WebSocket {
  return (url) => {
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    const inboxes: (readonly [prefix: string, subscription: string])[] = [];
    socket.send = (data) => {
      const text = Buffer.from(data as Uint8Array<ArrayBuffer>).toString("latin1");
      let kept = "";
      for (let at = 0, end = 0; at < text.length; at = end) {
        const lineEnd = text.indexOf("\r\n", at);
        const line = text.slice(at, lineEnd);
        const [, prefix, subscription] = SUBSCRIBED.exec(line) ?? [];
        if (prefix !== undefined && subscription !== undefined) inboxes.push([prefix, subscription]);
        const [, subject = "", reply = "", length] = PUBLISHED.exec(line) ?? [];
        end = lineEnd + 2 + (/^H?PUB /.test(line) ? Number(line.slice(line.lastIndexOf(" "))) + 2 : 0);
        const inbox = inboxes.find((one) => reply.startsWith(one[0]));
        if (length === undefined || inbox === undefined || !isLost(subject)) {
          kept += text.slice(at, end);
          continue;
        }
        const body = JSON.stringify(answer);
        const message = Buffer.from(`MSG ${reply} ${inbox[1]} ${body.length}\r\n${body}\r\n`);
        const event = new MessageEvent("message", { data: new Uint8Array(message).buffer });
        queueMicrotask(() => socket.dispatchEvent(event));
      }
      if (kept !== "") send(Buffer.from(kept, "latin1"));
    };
    return socket;
  };
}

export interface ConsumerState {
  readonly num_pending: number;
  readonly num_ack_pending: number;
  readonly config: { readonly ack_wait: number };
}

/** A connection for an operator. */
export class Operator {
  readonly nc: NatsConnection;

  private constructor(nc: NatsConnection) {
    this.nc = nc;
  }

  static async connect(url: string, options: Record<string, unknown> = {}): Promise<Operator> {
    return new Operator(await connect({ servers: url, reconnect: false, ...options }));
  }

  /** Sends a request to JetStream's API. Returns errors as they are. */
  async api<T = Record<string, unknown>>(subject: string, body: unknown = {}): Promise<T> {
    const reply = await this.nc.request(`$JS.API.${subject}`, JSON.stringify(body), { timeout: 5_000 });
    return reply.json<T>();
  }

  consumer(stream: string, consumer: string): Promise<ConsumerState> {
    return this.api(`CONSUMER.INFO.${stream}.${consumer}`);
  }

  /** Publishes a message like `nats pub`, and waits until a stream has stored it. */
  async publish(subject: string, body: string): Promise<void> {
    await this.nc.request(subject, body, { timeout: 5_000 });
  }

  close(): Promise<void> {
    return this.nc.close();
  }
}
