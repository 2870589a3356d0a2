/**
 * Lets concurrent enqueues to a queue share requests. The rules:
 *
 * - Calls that are made together leave together. No timer waits for more.
 * - While two requests are in flight, further calls wait and share the next one.
 * - A call never overtakes an earlier one with the same key. Without a key, a `unique` id counts as one.
 * - If the broker rejects a shared request, each call is sent on its own, so a bad job fails only its call.
 *
 * @module
 */
import type { NumberedIds } from "../util/numbered_ids.ts";
import {
  type EnqueueDestination,
  type EnqueueFailure,
  type EnqueueRequest,
  MAX_REQUEST_BYTES,
  type Sent,
  sendOnce,
  withRetries,
} from "./requests.ts";

/** With two, one request that hangs does not hold up later calls. */
const MAX_IN_FLIGHT = 2;

interface Call extends EnqueueRequest {
  readonly bytes: number;
  readonly keys: readonly string[];
  readonly resolve: (sent: Sent) => void;
}

export class SharedRequests {
  readonly #to: EnqueueDestination;
  readonly #ids: NumberedIds;
  #waiting: Call[] = [];
  /** For each key, its last call that has left and has no outcome yet. */
  readonly #busyKeys = new Map<string, Call>();
  /** The number of first tries in flight. Repeated requests hold up only their keys. */
  #inFlight = 0;
  #isPlanned = false;
  /** True once a request has left. */
  hasBegun = false;

  constructor(to: EnqueueDestination, ids: NumberedIds) {
    this.#to = to;
    this.#ids = ids;
  }

  /** Sends jobs that fit into one request. Never rejects. */
  send({ id, jobs, mayBePartial }: EnqueueRequest, bytes: number): Promise<Sent> {
    const keys = jobs.flatMap(({ key, unique, id }) => key ?? (unique ? id : []));
    return new Promise((resolve) => {
      this.#waiting.push({ id, jobs, mayBePartial, bytes, keys, resolve });
      this.#plan(this.#inFlight > 0);
    });
  }

  /** @param isBusy true to collect the calls of this whole tick of the event loop. */
  #plan(isBusy: boolean): void {
    if (this.#isPlanned || this.#waiting.length === 0) return;
    this.#isPlanned = true;
    const flush = (): void => {
      this.#isPlanned = false;
      this.#flush(MAX_IN_FLIGHT);
    };
    const { defer } = this.#to.platform;
    if (isBusy && defer !== undefined) defer(flush);
    else void Promise.resolve().then(flush);
  }

  #flush(mostInFlight: number): void {
    this.hasBegun = true;
    while (this.#inFlight < mostInFlight) {
      const calls = this.#take();
      if (calls.length === 0) return;
      void this.#carry(calls);
    }
  }

  /** Removes the calls for the next request from those that wait. */
  #take(): Call[] {
    const taken: Call[] = [];
    const left: Call[] = [];
    const leftKeys = new Set<string>();
    let jobs = 0;
    let bytes = 0;
    for (const call of this.#waiting) {
      const fits =
        jobs + call.jobs.length <= this.#to.queue.limits.maxEnqueue &&
        bytes + call.bytes <= MAX_REQUEST_BYTES;
      if ((fits || jobs === 0) && !call.keys.some((key) => this.#busyKeys.has(key) || leftKeys.has(key))) {
        taken.push(call);
        jobs += call.jobs.length;
        bytes += call.bytes;
      } else {
        left.push(call);
        for (const key of call.keys) leftKeys.add(key);
      }
    }
    this.#waiting = left;
    return taken;
  }

  async #carry(calls: readonly Call[]): Promise<void> {
    const to = this.#to;
    const isShared = calls.length > 1;
    const mayBePartial = calls.every((call) => call.mayBePartial || call.jobs.length === 1);
    const request = isShared
      ? { id: this.#ids.next(), jobs: calls.flatMap(({ jobs }) => jobs), mayBePartial }
      : calls[0];
    const startedAt = to.platform.now();
    for (const call of calls) for (const key of call.keys) this.#busyKeys.set(key, call);
    this.#inFlight += 1;
    // Even a lone call must not hold up later ones.
    let sent = await sendOnce(to, request as EnqueueRequest, true);
    this.#inFlight -= 1;
    if ("error" in sent) {
      // During an outage, calls must not wait for one timeout after the other.
      this.#flush(Infinity);
      sent = await withRetries(to, request as EnqueueRequest, sent, isShared);
    }
    if (isShared && "error" in sent && !this.#isOutage(sent, startedAt)) return this.#sendEach(calls);
    let at = 0;
    for (const call of calls) {
      this.#end(call, "error" in sent ? sent : sent.slice(at, at + call.jobs.length));
      at += call.jobs.length;
    }
  }

  /** Gives each call one more try on its own, in order within each key. */
  #sendEach(calls: readonly Call[]): void {
    /** Each resolves to the outage that its call has met, if any. */
    const lastOfKey = new Map<string, Promise<EnqueueFailure | undefined>>();
    for (const call of calls) {
      const earlier = Promise.all(call.keys.map((key) => lastOfKey.get(key)));
      const sending = earlier.then((outages) => this.#sendAlone(call, outages.find(Boolean)));
      for (const key of call.keys) lastOfKey.set(key, sending);
    }
  }

  /** @param outage fails the call without a try, so that a key's calls do not time out one after the other. */
  async #sendAlone(call: Call, outage: EnqueueFailure | undefined): Promise<EnqueueFailure | undefined> {
    const startedAt = this.#to.platform.now();
    let sent = outage ? { ...outage, unchanged: true } : await sendOnce(this.#to, call);
    if ("error" in sent && !sent.unchanged) sent = await withRetries(this.#to, call, sent);
    this.#end(call, sent);
    return "error" in sent && this.#isOutage(sent, startedAt) ? sent : outage;
  }

  /** True unless the broker has promptly rejected the request. */
  #isOutage({ unchanged }: EnqueueFailure, startedAt: number): boolean {
    return !unchanged || this.#to.platform.now() - startedAt >= this.#to.requestTimeoutMs;
  }

  #end(call: Call, sent: Sent): void {
    call.resolve(sent);
    for (const key of call.keys) if (this.#busyKeys.get(key) === call) this.#busyKeys.delete(key);
    // The caller may call again in this tick.
    this.#plan(true);
  }
}
