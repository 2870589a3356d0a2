/**
 * A TCP connection between two servers that a test can break.
 *
 * @module
 */
import { createServer, type Server, Socket } from "node:net";

type State = "up" | "cut" | "silent";

export class TcpLink {
  readonly port: number;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  #state: State = "up";
  /** How many connections the link has accepted. */
  connections = 0;
  /** Sees what the server sends, before the client does. */
  onReply: (bytes: Buffer) => void = () => {};

  private constructor(server: Server, port: number) {
    this.#server = server;
    this.port = port;
  }

  /** Listens on a free port and passes everything on to `target()`, a port on this machine. */
  static start(target: () => number): Promise<TcpLink> {
    return new Promise((resolve, reject) => {
      const server = createServer((client) => link.#join(client, target()));
      server.once("error", reject);
      let link: TcpLink;
      server.listen(0, "127.0.0.1", () => {
        link = new TcpLink(server, (server.address() as { port: number }).port);
        resolve(link);
      });
    });
  }

  /** Closes the connection and refuses new ones. */
  cut(): void {
    this.#state = "cut";
    for (const socket of this.#sockets) socket.destroy();
  }

  /** Drops everything from now on, and closes nothing: neither side is notified. */
  silence(): void {
    this.#state = "silent";
    for (const socket of this.#sockets) socket.pause();
  }

  /** Holds back everything on the connections that exist, until the client opens another. */
  holdUntilNextConnection(): void {
    const held = [...this.#sockets];
    for (const socket of held) socket.pause();
    this.#server.once("connection", () => {
      for (const socket of held) socket.resume();
    });
  }

  /** Drops everything on the connections that exist, and closes nothing. New connections work. */
  forget(): void {
    for (const socket of this.#sockets) socket.unpipe().resume();
  }

  /** Like `forget`, but what the server sends still arrives. */
  dropRequests(): void {
    for (const socket of this.#sockets) if (socket.localPort === this.port) socket.unpipe().resume();
  }

  /** Like `forget`, but answers the next bytes on each of those connections with a reset. */
  forgetAndReset(): void {
    this.forget();
    for (const socket of this.#sockets)
      if (socket.localPort === this.port) socket.once("data", () => socket.resetAndDestroy());
  }

  /** Passes everything on again. Connections that lost bytes are closed, so that both sides start anew. */
  mend(): void {
    if (this.#state === "silent") for (const socket of this.#sockets) socket.destroy();
    this.#state = "up";
  }

  async stop(): Promise<void> {
    this.cut();
    await new Promise<void>((resolve) => this.#server.close(() => resolve()));
  }

  #join(client: Socket, port: number): void {
    if (this.#state === "cut") return void client.destroy();
    this.connections += 1;
    const server = new Socket().connect(port, "127.0.0.1");
    server.on("data", (bytes: Buffer) => this.onReply(bytes));
    for (const [from, to] of [
      [client, server],
      [server, client],
    ] as const) {
      this.#sockets.add(from);
      from.setNoDelay(true);
      from.on("error", () => {});
      from.on("close", () => {
        this.#sockets.delete(from);
        if (this.#state !== "silent") to.destroy();
      });
      from.pipe(to);
      if (this.#state === "silent") from.pause();
    }
  }
}
