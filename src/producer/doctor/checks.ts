/**
 * The checks that run in the scratch queue. They use only the broker's contract, so they fit every engine.
 *
 * Each call may be one of a Worker's 50 requests. Keep all checks together below 30 calls.
 *
 * @module
 */
import type { Broker, BrokerQueue, Delivery, NewJob, RawBody, Verdict } from "../../broker.ts";
import { toBytes } from "../../define/body.ts";
import { type Diagnostics, type Finding, failed, ok, skipped, warning } from "../../diagnostics.ts";
import type { Platform } from "../../platform.ts";
import { offers, supports } from "../../port/capabilities.ts";
import { settledWithin } from "../../util/async.ts";
import { reasonOf } from "./failure.ts";

/** An open scratch queue, and its surroundings. */
export interface Scratch {
  readonly broker: Broker;
  readonly queue: BrokerQueue;
  readonly platform: Platform;
  readonly fixes: Diagnostics["fixes"];
}

type Check = (name: string, scratch: Scratch) => Promise<Finding>;

/** The checks in their order. Each of the first four leaves no job to claim if it passes. */
export const CHECKS: Readonly<Record<string, Check>> = {
  "round-trip": roundTrip,
  repeats,
  renewals,
  "dead-letters": deadLetters,
  "wake-ups": wakeUps,
  pause,
};

/** How long a job or a wake-up may take to arrive, in milliseconds. */
const WAIT_MS = 5_000;
/** The most jobs that one claim asks for. No check enqueues that many. */
const CLAIM_SIZE = 20;
const ACK: Verdict = { kind: "ack" };

const CACHE_FIX = "Connect to the store's primary, with no cache or read replica in between";
const CONTRACT_FIX =
  "Connect to the store without a proxy, and update Eddy. If that does not help, report it as a bug in Eddy";

async function roundTrip(name: string, scratch: Scratch): Promise<Finding> {
  const { queue, platform } = scratch;
  const bodies = [
    '{"text":"Ärger \\"\\\\ 日本語 🌀","number":12345678901234567890.0}\0\r\n',
    Uint8Array.from({ length: 256 }, (_, byte) => byte),
    "x".repeat(Math.min(100_000, queue.limits.maxBodyBytes)),
  ];
  const jobs = bodies.map((body, n) => job(`body-${n}`, body));
  const startedAt = platform.now();
  const deliveries = await deliver(scratch, jobs);
  const isAcked = await settle(queue, deliveries, ACK);
  const intact = jobs.filter((sent) => deliveries.some((delivery) => isIntact(sent, delivery))).length;
  if (intact < jobs.length)
    return failed(name, `Only ${intact} of ${jobs.length} jobs came back unchanged`, CONTRACT_FIX);
  if (!isAcked) return failed(name, "The store did not accept an ack", CONTRACT_FIX);
  const ms = Math.round(platform.now() - startedAt);
  return ok(name, `Text and binary jobs were enqueued, delivered byte for byte and acked in ${ms} ms`);
}

async function repeats(name: string, scratch: Scratch): Promise<Finding> {
  const { broker, queue, platform } = scratch;
  if (!supports(broker, "dedupe")) return unsupported(name, broker, "recognise a repeated enqueue");
  const requestId = platform.randomId();
  const request = { leaseId: platform.randomId(), max: claimSize(queue), waitMs: WAIT_MS };
  const twice = async <T>(call: () => Promise<T>): Promise<[T, T]> => [await call(), await call()];
  await twice(() => queue.enqueue(requestId, [job("repeated")]));
  const [first, second] = await twice(async () => (await queue.claim(request)).deliveries);
  const acks = await twice(() => settle(queue, first, ACK));
  if (first.length !== 1)
    return failed(name, `An enqueue that was sent twice added ${first.length} jobs`, CONTRACT_FIX);
  if (idsOf(second) !== idsOf(first) || second[0]?.attempt !== 1 || acks.includes(false))
    return failed(name, "A claim or an ack that was sent twice got two different replies", CONTRACT_FIX);
  return ok(name, "An enqueue, a claim and an ack that are sent twice count once");
}

/** Sends the same renewal before and after its lease has ended. Only a cache replies the same to both. */
async function renewals(name: string, scratch: Scratch): Promise<Finding> {
  const { queue, fixes } = scratch;
  const deliveries = await deliver(scratch, [job("renewed")]);
  const leaseIds = deliveries.slice(0, 1).map(({ leaseId }) => leaseId);
  const [before] = await queue.renew(leaseIds);
  await settle(queue, deliveries, ACK);
  const [after] = await queue.renew(leaseIds);
  if (before !== "held") return failed(name, "A new lease could not be renewed", CONTRACT_FIX);
  if (after === "lost") return ok(name, "Renewals of a lease reach the store");
  const message = "A renewal got an outdated reply, so long jobs will run twice";
  return failed(name, message, fixes?.cache ?? CACHE_FIX);
}

/** Lists dead letters backwards and searches for a non-ASCII text. Engines of one kind differ in both. */
async function deadLetters(name: string, scratch: Scratch): Promise<Finding> {
  const { broker, queue } = scratch;
  if (!offers(queue, "peek")) return unsupported(name, broker, "show dead letters");
  const jobs = Array.from({ length: Math.min(8, claimSize(queue)) }, (_, n) => job(`dead-${n}`));
  await settle(queue, await deliver(scratch, jobs), { kind: "dead", error: "Ärger" });
  const newest = await queue.peek("dead", 3, { newestFirst: true });
  const found = await queue.peek("dead", CLAIM_SIZE, { search: "ÄRGER" });
  if (idsOf(newest) !== idsOf(jobs.slice(-3).reverse()))
    return failed(name, "The list of the newest dead letters is wrong", CONTRACT_FIX);
  if (found.length !== jobs.length)
    return failed(name, `A search found ${found.length} of ${jobs.length} dead letters`, CONTRACT_FIX);
  return ok(name, "Dead letters are kept, listed newest first and found by a search");
}

async function wakeUps(name: string, { broker, queue, platform, fixes }: Scratch): Promise<Finding> {
  if (!offers(queue, "watch") || !supports(broker, "wake"))
    return skipped(name, "This connection does not use notifications of new jobs");
  const fix = fixes?.wake ?? "Connect to the store without a pooler or proxy";
  const { promise: news, resolve } = Promise.withResolvers<void>();
  let isEnqueuing = false;
  let isWoken = false;
  const onWake = (): void => {
    // A watch may call once when it begins, which proves nothing.
    isWoken = isEnqueuing;
    if (isWoken) resolve();
  };
  const watch = await queue.watch(onWake, () => resolve()).catch(reasonOf);
  if (typeof watch === "string") return warning(name, watch, fix);
  try {
    isEnqueuing = true;
    await queue.enqueue(platform.randomId(), [job("waking")]);
    await settledWithin(platform, WAIT_MS, news);
  } finally {
    await watch.close();
  }
  if (isWoken && !watch.isPolling?.()) return ok(name, "A new job wakes idle workers");
  return warning(name, "No notification of a new job arrived, so jobs wait for a worker's next poll", fix);
}

/** The second pause is the same request as the first one, so a cache would swallow it. */
async function pause(name: string, { broker, queue, fixes }: Scratch): Promise<Finding> {
  if (!queue.pause || !queue.resume || !queue.sizes) return unsupported(name, broker, "pause a queue");
  await queue.pause();
  await queue.resume();
  const resumed = await queue.sizes();
  await queue.pause();
  const { paused } = await queue.sizes();
  if (paused && !resumed.paused) return ok(name, "Pause, resume and pause again reach the store");
  const message = `The queue is still shown as ${paused ? "paused after a resume" : "running after a pause"}`;
  return failed(name, message, fixes?.cache ?? CACHE_FIX);
}

function job(id: string, body: RawBody = "{}"): NewJob {
  return { id, body, headers: { "sent-by": "eddy doctor" }, priority: "normal", delayMs: 0, dedupe: false };
}

/** Enqueues jobs and claims them. Returns fewer deliveries if some do not arrive. */
async function deliver({ queue, platform }: Scratch, jobs: readonly NewJob[]): Promise<Delivery[]> {
  await queue.enqueue(platform.randomId(), jobs);
  const all: Delivery[] = [];
  while (all.length < jobs.length) {
    const request = { leaseId: platform.randomId(), max: claimSize(queue), waitMs: WAIT_MS };
    const { deliveries } = await queue.claim(request);
    if (deliveries.length === 0) break;
    all.push(...deliveries);
  }
  return all;
}

function claimSize(queue: BrokerQueue): number {
  return Math.min(CLAIM_SIZE, queue.limits.maxBatch);
}

/** Returns true if the verdict took effect for all deliveries. */
async function settle(queue: BrokerQueue, all: readonly Delivery[], verdict: Verdict): Promise<boolean> {
  return !(await queue.settle(all.map((delivery) => ({ delivery, verdict })))).includes("lost");
}

function isIntact(sent: NewJob, delivery: Delivery): boolean {
  if (delivery.id !== sent.id || delivery.headers["sent-by"] !== sent.headers["sent-by"]) return false;
  if (delivery.body === sent.body) return true;
  const [wanted, got] = [toBytes(sent.body), toBytes(delivery.body)];
  return wanted.length === got.length && wanted.every((byte, at) => byte === got[at]);
}

function idsOf(jobs: readonly { readonly id: string }[]): string {
  return jobs.map(({ id }) => id).join();
}

function unsupported(name: string, broker: Broker, ability: string): Finding {
  return skipped(name, `The ${broker.name} broker cannot ${ability}`);
}
