/**
 * A TCP connection in the shape of a WebSocket. NATS has the same protocol on both, so nats.ws speaks it.
 *
 * The server greets in plain text with one line, `INFO {…}`, and TLS begins after that. nats.ws gets the
 * greeting only when the certificate is accepted, so it sends no login before.
 *
 * @module
 */
import type { Socket } from "node:net";

export interface TcpTarget {
  readonly host: string;
  readonly port: number;
  /** True to refuse a server without TLS. */
  readonly needsTls: boolean;
  /** The name that the certificate must have. Undefined for the IP address in `host`. */
  readonly servername: string | undefined;
}

interface Greeting {
  readonly tls_required?: boolean;
  readonly tls_available?: boolean;
}

const MAX_GREETING_BYTES = 1_048_576;

export class TcpSocket {
  #socket: Socket;
  #isOver = false;
  #isEncrypted = false;
  onopen: (() => void) | null = null;
  onmessage: ((event: { readonly data: Uint8Array }) => void) | null = null;
  /** Reports every end but that by `close`. `tcp.ts` explains the message. */
  onerror: ((event: { readonly message: string }) => void) | null = null;

  constructor(target: TcpTarget) {
    // An import would fail in bundles for hosts that have only WebSockets.
    const socket = globalThis.process.getBuiltinModule("node:net").connect(target.port, target.host);
    this.#socket = this.#watched(socket);
    socket.once("connect", () => {
      socket.setNoDelay(true);
      this.onopen?.();
    });
    let received = new Uint8Array();
    const collect = (chunk: Uint8Array): void => {
      received = globalThis.process.getBuiltinModule("node:buffer").Buffer.concat([received, chunk]);
      if (!chunk.includes(0x0a) && received.length < MAX_GREETING_BYTES) return;
      socket.off("data", collect);
      this.#greeted(received, target);
    };
    socket.on("data", collect);
  }

  send(bytes: ArrayBuffer): void {
    this.#socket.write(new Uint8Array(bytes));
  }

  close(): void {
    this.#isOver = true;
    this.#socket.destroy();
  }

  #greeted(received: Uint8Array, { host, needsTls, servername }: TcpTarget): void {
    const [line = "", ...rest] = new TextDecoder()
      .decode(received)
      .trimEnd()
      .split(/[\r\n]+/);
    const greeting = readGreeting(line);
    if (greeting === undefined) return this.#fail("NOT_NATS");
    if (!needsTls && !greeting.tls_required) return this.#passOn(received);
    if (!greeting.tls_required && !greeting.tls_available) return this.#fail("ONLY_PLAIN");
    // Only a refusal follows in plain text. nats.ws must not take it for encrypted data.
    if (rest.length > 0) return this.#fail(rest.join(" "));
    const options = { socket: this.#socket, host, ...(servername && { servername }) };
    this.#isEncrypted = true;
    this.#socket = this.#watched(globalThis.process.getBuiltinModule("node:tls").connect(options));
    this.#socket.once("secureConnect", () => this.#passOn(received));
  }

  #passOn(greeting: Uint8Array): void {
    this.onmessage?.({ data: greeting });
    this.#socket.on("data", (data: Uint8Array) => this.onmessage?.({ data }));
  }

  #watched(socket: Socket): Socket {
    socket.on("error", ({ code, name }: Error & { code?: string }) => this.#fail(code ?? name));
    // Under TLS, the plain socket can close before the reason is reported.
    return socket.on("close", () => socket === this.#socket && this.#fail("CLOSED"));
  }

  #fail(why: string): void {
    if (this.#isOver) return;
    this.close();
    this.onerror?.({ message: this.#isEncrypted ? `TLS ${why}` : why });
  }
}

function readGreeting(line: string): Greeting | undefined {
  try {
    return line.startsWith("INFO {") ? JSON.parse(line.slice("INFO".length)) : undefined;
  } catch {
    return undefined;
  }
}
