/**
 * The WebSockets over which an object reports to streams. The runtime keeps them and their tags while the
 * object hibernates, so a watch takes neither memory, nor rows, nor billed time.
 *
 * A socket needs a ticket, which only a call of the object returns. So a forwarded request cannot open one.
 *
 * @module
 */

/** The message for a change of the job. Any other is a published text, which has no control characters. */
export const JOB_CHANGED_MESSAGE = "\n";

/** The most unused tickets. One stays unused if its Worker ends between two requests. */
const MAX_TICKETS = 10_000;

/** A class with one of these may have sockets of its own, and must not get Eddy's. */
const HANDLERS = ["fetch", "webSocketMessage", "webSocketClose", "webSocketError"] as const;

type Handlers = { [Name in (typeof HANDLERS)[number]]?: unknown };

interface Socket extends WebSocket {
  serializeAttachment(queue: string): void;
  deserializeAttachment(): unknown;
}

/** The part of an object's `ctx` that keeps sockets. */
export interface SocketContext {
  acceptWebSocket(socket: Socket, tags: string[]): void;
  /** Absent in a `ctx` that an application's tests have made. */
  getWebSockets?(tag: string): Socket[];
}

declare const WebSocketPair: new () => { 0: Socket; 1: Socket };

export class ObjectSockets {
  readonly #ctx: SocketContext;
  readonly #object: Handlers;
  readonly #handlers: Handlers = {
    fetch: (request: Request) => this.#accept(request),
    // Before the compatibility date 2026-04-07, the runtime does not answer a close by itself.
    webSocketClose: (socket: Socket) => socket.close(),
  };
  readonly #tickets = new Map<string, readonly [queue: string, tags: string[]]>();

  /** Gives the object its handlers, unless its class has some. */
  constructor(ctx: SocketContext, object: object) {
    this.#ctx = ctx;
    this.#object = object;
    if (!HANDLERS.some((name) => name in object)) Object.assign(object, this.#handlers);
  }

  /** Returns the URL that opens one socket, or undefined if the object has handlers of its own. */
  ticket(queue: string, id: string, wantsTexts: boolean): string | undefined {
    // The fields of a subclass are set after the constructor above has run.
    if (HANDLERS.some((name) => this.#object[name] !== this.#handlers[name])) return undefined;
    if (this.#tickets.size >= MAX_TICKETS) this.#tickets.clear();
    const url = `https://eddy.invalid/${crypto.randomUUID()}`;
    this.#tickets.set(url, [queue, wantsTexts ? [tagOf(id, false), tagOf(id, true)] : [tagOf(id, false)]]);
    return url;
  }

  /** Sends a message to the watches of a job. Returns false if there are none. Never throws. */
  send(queue: string, id: string, message: string): boolean {
    let isSent = false;
    for (const socket of this.#ctx.getWebSockets?.(tagOf(id, message !== JOB_CHANGED_MESSAGE)) ?? []) {
      if (socket.readyState !== WebSocket.OPEN || socket.deserializeAttachment() !== queue) continue;
      try {
        socket.send(message);
        isSent = true;
      } catch {
        // The change is stored already, so a broken socket must not fail its verb.
      }
    }
    return isSent;
  }

  #accept({ url }: Request): Response {
    const ticket = this.#tickets.get(url);
    if (ticket === undefined) return new Response(null, { status: 404 });
    this.#tickets.delete(url);
    const { 0: webSocket, 1: own } = new WebSocketPair();
    this.#ctx.acceptWebSocket(own, ticket[1]);
    own.serializeAttachment(ticket[0]);
    return new Response(null, { status: 101, webSocket } as ResponseInit);
  }
}

/** A tag may have 256 characters, which leaves no room for the queue's name. */
function tagOf(id: string, isForTexts: boolean): string {
  return `eddy ${isForTexts ? "texts" : "changes"} ${id}`;
}
