/**
 * A WebSocket between nats.ws and the runtime's. When it is closed, nats.ws sees the end at once, even if the
 * real socket is dead and never reports that it closed.
 *
 * @module
 */

interface CloseNotice {
  readonly wasClean: boolean;
  readonly reason: string;
}

/** A server that refuses a client says why within this many messages. */
const FIRST_MESSAGES = 4;

export class SteadySocket {
  readonly #socket: WebSocket;
  #over = false;
  readonly #firstMessages: ArrayBuffer[] = [];
  /** Set while the login is prepared. The socket's events wait for that, in their order. */
  #preparing: Promise<void> | undefined;
  /** True if it was opened. */
  opened = false;
  /** The runtime's text about a failure, or empty. It may contain secrets, so it must not be shown. */
  hint = "";
  /** Set by nats.ws after the first frame could have come; ours is set before. */
  binaryType = "arraybuffer";
  onopen: (() => void) | null = null;
  onmessage: ((event: { readonly data: unknown }) => void) | null = null;
  onclose: ((event: CloseNotice) => void) | null = null;
  onerror: ((event: { readonly message: string; readonly error: unknown }) => void) | null = null;

  /** @param prepare gets the first message before nats.ws does. It must not reject. */
  constructor(socket: WebSocket, prepare?: (first: ArrayBuffer) => Promise<void>) {
    this.#socket = socket;
    socket.binaryType = "arraybuffer";
    socket.onopen = () => {
      this.opened = true;
      if (!this.#over) this.onopen?.();
    };
    const pass = (event: MessageEvent): void =>
      this.#whenPrepared(() => {
        if (this.#firstMessages.length < FIRST_MESSAGES) this.#firstMessages.push(event.data);
        if (!this.#over) this.onmessage?.(event);
      });
    socket.onmessage = (first) => {
      socket.onmessage = pass;
      this.#preparing = prepare?.(first.data).then(() => {
        this.#preparing = undefined;
      });
      pass(first);
    };
    // nats.ws drops a message that comes just before the end, such as why a login was refused. So the end
    // waits.
    socket.onclose = ({ reason }) => {
      if (this.opened) this.hint += ` ${reason}`;
      this.#whenPrepared(() => setTimeout(() => this.#end("the connection was closed")));
    };
    // The runtime's error may contain the address, so callers only learn that the connection failed.
    socket.onerror = (event) => {
      this.hint += ` ${hintOf(event)}`;
      this.#whenPrepared(() => setTimeout(() => this.#fail()));
    };
  }

  /** nats.ws waits until this is 0 before it closes a socket. On a dead socket that would take forever. */
  readonly bufferedAmount = 0;

  /** The server's first messages. nats.ws does not pass on why a connection was refused. */
  get firstWords(): string {
    return this.#firstMessages.map((data) => new TextDecoder().decode(new Uint8Array(data))).join("");
  }

  send(bytes: ArrayBuffer): void {
    if (!this.#over) this.#socket.send(bytes);
  }

  /** Closes the socket, and notifies nats.ws at once. May be called twice. */
  close(): void {
    this.#end("the connection was abandoned");
    try {
      this.#socket.close();
    } catch {
      // It was closed by `close()`.
    }
  }

  #whenPrepared(pass: () => void): void {
    if (this.#preparing === undefined) pass();
    else void this.#preparing.then(pass);
  }

  #fail(): void {
    if (!this.#over) this.onerror?.({ message: "the WebSocket failed", error: undefined });
    this.#end("the WebSocket failed");
  }

  #end(reason: string): void {
    if (this.#over) return;
    this.#over = true;
    this.onclose?.({ wasClean: false, reason });
  }
}

/** Returns everything that a runtime says about a failed socket: from a message, or from an error's code. */
function hintOf(event: Event): string {
  const { message, error } = event as Partial<ErrorEvent>;
  const { code, message: more } = (error ?? {}) as { code?: unknown; message?: unknown };
  const said = [message, code, more].filter((one) => typeof one === "string").join(" ");
  // The address does not explain the failure.
  return said.replace(/\bwss?:\/\/[^\s'"]*/g, "");
}
