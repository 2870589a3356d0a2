/**
 * The steps that conformance cases and the doctor's checks are made of.
 *
 * @module
 */

import type {
  BrokerQueue,
  ClaimReply,
  Delivery,
  Enqueued,
  NewJob,
  RawBody,
  Settlement,
  SettleResult,
  Verdict,
} from "../../broker.ts";
import { same, that } from "./assert.ts";

/** The lease and the dedupe window of a case's queue, in milliseconds. No case lasts that long. */
export const LONG_MS = 60_000;

let serial = 0;

function next(prefix: string): string {
  serial += 1;
  return `${prefix}${serial}`;
}

/** A lease id never used before. */
export function leaseId(): string {
  return next("lease:");
}

/** A job with defaults: its id is its body. */
export function job(id: string, more: Partial<NewJob> = {}): NewJob {
  return { id, body: id, headers: {}, priority: "normal", delayMs: 0, dedupe: false, ...more };
}

/** Enqueues jobs (an id stands for a default job) under a request id of their own. */
export function put(queue: BrokerQueue, ...jobs: (string | NewJob)[]): Promise<readonly Enqueued[]> {
  return queue.enqueue(
    next("request:"),
    jobs.map((one) => (typeof one === "string" ? job(one) : one)),
  );
}

/** `n` ids: `a1`, `a2`, … */
export function idsOf(prefix: string, n: number): string[] {
  return Array.from({ length: n }, (_, i) => `${prefix}${i + 1}`);
}

/** A claim under a lease of its own, which waits for nothing. */
export function claim(queue: BrokerQueue, max: number, id = leaseId()): Promise<ClaimReply> {
  return queue.claim({ leaseId: id, max, waitMs: 0 });
}

/**
 * Claims and returns the deliveries. A busy server may send jobs a moment later. The claim then says that
 * there are some, and is repeated unless it has an id.
 */
export async function take(queue: BrokerQueue, max = 100, id?: string): Promise<readonly Delivery[]> {
  for (;;) {
    const { deliveries, nextDueMs } = await claim(queue, max, id);
    if (deliveries.length > 0 || nextDueMs !== 0 || id !== undefined) return deliveries;
  }
}

/** Claims one job, which has to be ready. */
export async function takeOne(queue: BrokerQueue): Promise<Delivery> {
  return (await take(queue, 1))[0] as Delivery;
}

/** Claims and acks jobs until none is left. Returns the deliveries. */
export async function drain(queue: BrokerQueue): Promise<Delivery[]> {
  const all: Delivery[] = [];
  for (;;) {
    const deliveries = await take(queue, 100);
    if (deliveries.length === 0) return all;
    await settle(queue, deliveries, { kind: "ack" });
    all.push(...deliveries);
  }
}

/** Jobs of one key: `a1`, `a2`, … with the key `a`. */
export function ofKey(key: string, count: number): NewJob[] {
  return idsOf(key, count).map((id) => job(id, { key }));
}

/** Claims one job, acks it, and so on. Returns the ids in order. */
export async function oneByOne(queue: BrokerQueue): Promise<string[]> {
  const came: string[] = [];
  for (;;) {
    const [delivery] = await take(queue, 1);
    if (delivery === undefined) return came;
    came.push(delivery.id);
    await settle(queue, [delivery], ACK);
  }
}

export function settle(
  queue: BrokerQueue,
  deliveries: readonly Delivery[],
  verdict: Verdict,
): Promise<readonly SettleResult[]> {
  return queue.settle(deliveries.map((delivery): Settlement => ({ delivery, verdict })));
}

/** Fails unless the claim brought nothing, and reports that a job may run later, but within this time. */
export function later({ deliveries, nextDueMs }: ClaimReply, withinMs: number, what: string): void {
  same(ids(deliveries), [], what);
  const isSoon = nextDueMs !== undefined && nextDueMs > 0 && nextDueMs <= withinMs;
  that(isSoon, `${what}: nextDueMs is ${nextDueMs}, not between 0 and ${withinMs}`);
}

/** The ids of deliveries, results of an enqueue, or peeked jobs, in order. */
export function ids(list: readonly { readonly id: string }[]): string[] {
  return list.map((one) => one.id);
}

/** A body's bytes. */
export function bytes(body: RawBody): Uint8Array {
  return typeof body === "string" ? new TextEncoder().encode(body) : new Uint8Array(body);
}

export const ACK: Verdict = { kind: "ack" };
export const RELEASE: Verdict = { kind: "release" };
export const RETRY: Verdict = { kind: "retry", delayMs: 0 };
export const DEAD = { kind: "dead", error: "it cannot be done" } as const satisfies Verdict;
