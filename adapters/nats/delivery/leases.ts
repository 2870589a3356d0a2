/**
 * Leases. JetStream has none: it has a deadline for each delivery, and anyone who knows its reply subject may
 * settle it. So leases are kept here, and only the connection that claimed knows them. A lease never ends
 * after the server's deadlines.
 *
 * @module
 */

import type { Delivery } from "../../../src/broker.ts";
import { Chain, Chained } from "../../kit/core.ts";
import { priorityOf } from "../../kit/levels.ts";
import { REMEMBER_LEASE_MS } from "../../kit/remembered.ts";
import { RememberedIds } from "../../kit/remembered_ids.ts";
import { deliveredId } from "../messages/identity.ts";
import { type PulledJob, placeInLevel, storedMs } from "../messages/pulled_job.ts";
import type { Consumer } from "./consumers.ts";

/** A delivery that a worker holds. */
export interface HeldDelivery {
  readonly delivery: Delivery;
  readonly message: PulledJob;
  readonly lease: NatsLease;
  /**
   * The subject for its verdict. A delivery gets another one if the server forgot it and delivers the message
   * again.
   */
  reply: string;
  /** True if it is too large for a copy, so that it can only be acked. */
  isTooLarge: boolean;
}

/** A delivery while it is held, and then only its result, so that its body can be freed. */
type Slot = HeldDelivery | "done" | "lost";

export class NatsLease extends Chained {
  readonly id: string;
  /** By token. */
  slots: Slot[] = [];
  /** How many deliveries are held. */
  open = 0;
  /** On the broker's monotonic clock, in milliseconds. */
  deadline: number;

  constructor(id: string, deadline: number) {
    super();
    this.id = id;
    this.deadline = deadline;
  }

  get held(): HeldDelivery[] {
    return this.slots.filter((slot) => typeof slot === "object");
  }

  get deliveries(): Delivery[] {
    return this.held.map(({ delivery, message: { saved, signals } }) =>
      saved === undefined && signals === undefined ? delivery : { ...delivery, saved, signals },
    );
  }
}

/** The tokens of an ended lease's lost deliveries. `all` if nothing was held under it. */
type Ended = readonly string[] | "all";

const NONE_LOST: Ended = [];

export class NatsLeases {
  readonly #live = new Chain<NatsLease>();
  readonly #ended = new RememberedIds<Ended>(REMEMBER_LEASE_MS, NONE_LOST);
  #sweptAt = 0;

  /** Returns a lease that is held. Ends it if its deadline has passed. */
  get(id: string, now: number): NatsLease | undefined {
    const lease = this.#live.find((one) => one.id === id);
    if (lease === undefined || now < lease.deadline) return lease;
    this.end(lease, now);
    return undefined;
  }

  /** True if a lease with this id has ended. */
  isOver(id: string, now: number): boolean {
    return this.#ended.get(id, now) !== undefined;
  }

  /** Puts messages under a new lease, in the order in which the worker gets them. */
  hold(id: string, deadline: number, messages: readonly PulledJob[], now: number): NatsLease {
    this.#sweep(now);
    const lease = new NatsLease(id, deadline);
    for (const message of messages.filter((one) => this.#isNew(one, now)).sort(inOrder)) {
      const delivery = deliveryOf(message, id, String(lease.open));
      lease.slots.push({ delivery, message, lease, reply: message.reply, isTooLarge: false });
      lease.open += 1;
    }
    if (lease.open > 0) this.#live.add(lease);
    else this.bar(id, now);
    return lease;
  }

  /** Returns a delivery that is held, or what became of it. */
  find({ leaseId, token }: Pick<Delivery, "leaseId" | "token">, now: number): Slot {
    const lease = this.get(leaseId, now);
    if (lease !== undefined) return lease.slots[Number(token)] ?? "lost";
    const lost = this.#ended.get(leaseId, now);
    return lost === undefined || lost === "all" || lost.includes(token) ? "lost" : "done";
  }

  /**
   * Call when a verdict took effect, or with `lost` if none can. Then the server delivers the job again after
   * its lease.
   */
  settled(held: HeldDelivery, now: number, result: "done" | "lost" = "done"): void {
    const { lease, delivery } = held;
    const at = Number(delivery.token);
    if (lease.slots[at] !== held) return;
    lease.slots[at] = result;
    lease.open -= 1;
    if (lease.open === 0) this.#over(lease, now);
  }

  /** Ends a lease. Its open deliveries are lost. */
  end(lease: NatsLease, now: number): void {
    for (const held of lease.held) {
      this.settled(held, now, "lost");
      // The server delivers it again without a notification.
      held.message.consumer.gotJob(now);
    }
  }

  #over(lease: NatsLease, now: number): void {
    this.#live.delete(lease);
    const lost = lease.slots.flatMap((slot, at) => (slot === "lost" ? [String(at)] : []));
    this.#ended.set(lease.id, lost.length === 0 ? NONE_LOST : lost, now);
  }

  /** Returns the delivery of a consumer's message that is held, if there is one. */
  held(consumer: Consumer, sequence: number): HeldDelivery | undefined {
    for (const lease of this.#live.all()) {
      const found = lease.held.find(
        ({ message }) => message.info.streamSequence === sequence && message.consumer === consumer,
      );
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /** True if a lease that has not expired holds an earlier delivery of this message. */
  holds({ consumer, info }: PulledJob, now: number): boolean {
    const known =
      info.streamSequence > consumer.newest ? undefined : this.held(consumer, info.streamSequence);
    return known?.message.info.storedNs === info.storedNs && now < known.lease.deadline;
  }

  /** Marks an id as used. A late copy of its claim takes nothing. */
  bar(id: string, now: number): void {
    if (!this.isOver(id, now)) this.#ended.set(id, "all", now);
  }

  /** Ends expired leases that nobody asked about again. */
  #sweep(now: number): void {
    if (now - this.#sweptAt < 1000) return;
    this.#sweptAt = now;
    for (const lease of this.#live.all()) if (now >= lease.deadline) this.end(lease, now);
  }

  /** False if the message is held already. */
  #isNew({ consumer, info, reply }: PulledJob, now: number): boolean {
    if (info.streamSequence > consumer.newest) {
      consumer.newest = info.streamSequence;
      return true;
    }
    const known = this.held(consumer, info.streamSequence);
    if (known === undefined) return true;
    const isSame = known.message.info.storedNs === info.storedNs;
    if (isSame && now < known.lease.deadline) {
      // The server crashed and forgot this delivery. The verdict goes to the newer one.
      known.reply = reply;
      return false;
    }
    // Its lease has expired, or the stream was made anew and counts from 1 again.
    this.end(known.lease, now);
    return true;
  }
}

function deliveryOf(message: PulledJob, leaseId: string, token: string): Delivery {
  const { consumer, info, envelope, received, body, key = envelope.key } = message;
  return {
    id: deliveredId(message),
    leaseId,
    token,
    attempt: envelope.attemptsBefore + received,
    suspect: envelope.suspect || received > 1,
    enqueuedAt: envelope.enqueuedAt ?? storedMs(info),
    // The handler may change these. A copy of the job is made from the message.
    headers: { ...envelope.headers },
    body: typeof body === "string" ? body : body.slice(),
    priority: priorityOf(consumer.level),
    ...(key !== undefined && { key }),
    ...(message.isExpired && { isExpired: true }),
  };
}

/** High levels first, within a level by place. */
function inOrder(a: PulledJob, b: PulledJob): number {
  const levels = a.consumer.level - b.consumer.level;
  if (levels !== 0) return levels;
  if (a.consumer === b.consumer && a.consumer.kind !== "returned")
    return a.info.streamSequence - b.info.streamSequence;
  const [one, two] = [placeInLevel(a), placeInLevel(b)];
  return one < two ? -1 : one > two ? 1 : 0;
}
