/**
 * Measures how one queue uses the connections. A call is one call of its handler, with a job or a batch.
 *
 * @module
 */

import type { HandlerCall } from "../../held_work.ts";
import { movingAverage } from "../../prefetch.ts";
import type { QueueState } from "../../queue_state.ts";
import { AT_ONCE } from "../../times.ts";
import type { JobCosts } from "../job_costs.ts";

/** The weight of the newest request in the averages. It is low, because a job may mix quick and slow ones. */
const SMOOTHING = 0.1;
/** A queue whose calls make fewer requests on average needs no connection to start them. */
const NEGLIGIBLE_REQUESTS = 0.05;
/** A call that goes on after this many responses is polling or paging, so its next ones will be alike. */
const RESPONSES_TO_MEASURE = 4;
/** After a fan-out, calls run one at a time until this many in a row have had none. */
const CALLS_TO_FORGET_FAN_OUT = 8;

/** The figures of a queue that outlast a drain. */
export type Learned = Pick<JobCosts, "earlier" | "callsAlone">;

export class ConnectionUse {
  readonly queue: QueueState;
  /** The number of its requests that have a connection, and of those that wait for one. */
  openRequests = 0;
  queuedRequests = 0;
  /** The calls that are about to make a request, and since when. */
  readonly aboutToFetch: Map<HandlerCall, number> = new Map();
  /** Whether its jobs make requests. Undefined until one has made a request or has ended. */
  makesRequests: boolean | undefined;
  /** When it last started a call or got a response. */
  activeAt: number = AT_ONCE;
  /** True once a call of this drain has ended, or has had several responses and asks for more. */
  isMeasured = false;
  /** Moving averages: the requests of a call, the time before a request, and the time of a request. */
  requestsPerCall: number | undefined;
  msBeforeFetch: number | undefined;
  requestMs: number | undefined;
  /** The time of its slowest recent request. */
  slowestMs: number | undefined;
  /** The most requests that one call has had in flight. */
  maxParallel = 0;
  readonly learned: Learned;
  readonly #limit: number;
  /** The requests of each call. Those to the broker need no connection, and do not count. */
  readonly #requests = new WeakMap<HandlerCall, { made: number; inFlight: number }>();

  /** @param limit The number of connections for handlers. */
  constructor(queue: QueueState, limit: number, learned: Learned) {
    const perJob = learned.earlier?.requestsPerJob;
    this.queue = queue;
    this.#limit = limit;
    this.learned = learned;
    this.requestsPerCall = perJob;
    this.makesRequests = perJob === undefined ? undefined : perJob > 0;
  }

  onHandlerStart(call: HandlerCall): void {
    this.activeAt = call.startedAt;
    if (this.makesRequests !== false) this.aboutToFetch.set(call, call.startedAt);
  }

  noteRequest(call: HandlerCall, now: number): void {
    this.makesRequests = true;
    const { made = 0, inFlight = 0 } = this.#requests.get(call) ?? {};
    this.#requests.set(call, { made: made + 1, inFlight: inFlight + 1 });
    this.isMeasured ||= made - inFlight >= RESPONSES_TO_MEASURE;
    this.maxParallel = Math.max(this.maxParallel, inFlight + 1);
    // One more, because the end of this call subtracts one too.
    if (inFlight >= this.#limit) this.learned.callsAlone = CALLS_TO_FORGET_FAN_OUT + 1;
    this.#stopExpecting(call, now);
  }

  /** Call when a request is over, even if it never got a connection. */
  noteRequestEnd(call: HandlerCall): void {
    const requests = this.#requests.get(call);
    if (requests) requests.inFlight -= 1;
  }

  noteResponse(call: HandlerCall, ms: number, now: number): void {
    this.activeAt = now;
    this.requestMs = movingAverage(this.requestMs, ms, SMOOTHING);
    this.slowestMs = Math.max(ms, movingAverage(this.slowestMs, ms, SMOOTHING));
    const makesAnother =
      this.requestsPerCall === undefined || this.#requestsOf(call) < Math.round(this.requestsPerCall);
    if (makesAnother && !call.isOver) this.aboutToFetch.set(call, now);
  }

  onHandlerEnd(call: HandlerCall, now: number): void {
    this.isMeasured = true;
    this.learned.callsAlone = Math.max(0, this.learned.callsAlone - 1);
    // An expected request that never came has taken no time.
    if (this.#stopExpecting(call, now)) this.requestMs &&= movingAverage(this.requestMs, 0, SMOOTHING);
    this.requestsPerCall = movingAverage(this.requestsPerCall, this.#requestsOf(call));
    this.makesRequests = this.requestsPerCall >= NEGLIGIBLE_REQUESTS;
  }

  #requestsOf(call: HandlerCall): number {
    return this.#requests.get(call)?.made ?? 0;
  }

  #stopExpecting(call: HandlerCall, now: number): boolean {
    const since = this.aboutToFetch.get(call);
    if (since !== undefined) this.msBeforeFetch = movingAverage(this.msBeforeFetch, now - since, SMOOTHING);
    return this.aboutToFetch.delete(call);
  }
}
