/**
 * Subscriptions for pulls. Each pull in flight needs its own: its jobs arrive under their stream's subjects,
 * and only unsubscribing ends it early.
 *
 * @module
 */
import type { Msg, Subscription } from "nats.ws";

const ignore = () => {};

/** Subscribed subjects for one request at a time. */
export interface Inbox {
  /** The beginning of the request's subjects, which have one more part. Each request has its own. */
  subject: string;
  readonly subscription: Subscription;
  /** Receives each message. */
  take: (message: Msg) => void;
  /** Called if the connection dies while the inbox is in use. */
  lost: () => void;
}

/** The inboxes of one connection. */
export class Inboxes {
  readonly #prefix: string;
  readonly #subscribe: (subject: string, take: (message: Msg) => void) => Subscription;
  readonly #inUse = new Set<Inbox>();
  readonly #idle: Inbox[] = [];
  #made = 0;
  #requests = 0;

  /** @param prefix the beginning of all their subjects. */
  constructor(prefix: string, subscribe: (subject: string, take: (message: Msg) => void) => Subscription) {
    this.#prefix = prefix;
    this.#subscribe = subscribe;
  }

  open(take: (message: Msg) => void, lost: () => void): Inbox {
    const inbox = this.#idle.pop() ?? this.#make();
    this.#requests += 1;
    inbox.subject = `${inbox.subject.slice(0, inbox.subject.lastIndexOf("."))}.${this.#requests.toString(36)}`;
    inbox.take = take;
    inbox.lost = lost;
    this.#inUse.add(inbox);
    return inbox;
  }

  /** Call when the server has sent its last message. The next request uses the inbox again. */
  release(inbox: Inbox): void {
    this.#inUse.delete(inbox);
    // They would keep the request's messages in memory.
    inbox.take = ignore;
    inbox.lost = ignore;
    this.#idle.push(inbox);
  }

  /** Unsubscribes. Resolves once everything is here that the server sent before. Never rejects. */
  async drain(inbox: Inbox): Promise<void> {
    await inbox.subscription.drain().catch(() => {});
    this.#inUse.delete(inbox);
  }

  /** Call when the connection has ended. */
  close(): void {
    for (const { lost } of [...this.#inUse]) lost();
  }

  #make(): Inbox {
    this.#made += 1;
    const subject = `${this.#prefix}.${this.#made.toString(36)}.`;
    const subscription = this.#subscribe(`${subject}>`, (message) => {
      // A proxy may have repeated an earlier request, so that its reply comes twice. Jobs have other
      // subjects.
      const isLate = message.subject.startsWith(subject) && !message.subject.startsWith(`${inbox.subject}.`);
      if (!isLate) inbox.take(message);
    });
    const inbox: Inbox = { subject, subscription, take: ignore, lost: ignore };
    return inbox;
  }
}
