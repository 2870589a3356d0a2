/**
 * Measures how one queue uses the connections. A call is one call of its handler, with a job or a batch.
 *
 * @module
 */
import { movingAverage } from "../../prefetch.ts";
import type { QueueState } from "../../queue_state.ts";
import type { HandlerCall } from "../../records.ts";
import { AT_ONCE } from "../../times.ts";

/** The weight of the newest request in the averages. It is low, because a job may mix quick and slow ones. */
const WEIGHT = 0.1;
/** A queue whose calls make fewer requests on average needs no connection to start them. */
const FEW_REQUESTS = 0.05;
/** A call that goes on after this many responses is polling or paging, so its next ones will be alike. */
const SEVERAL_RESPONSES = 4;

export class ConnectionUse {
  readonly queue: QueueState;
  /** The number of its requests that have a connection, and of those that wait for one. */
  open = 0;
  inLine = 0;
  /** The calls that are about to make a request, and since when. */
  readonly expected: Map<HandlerCall, number> = new Map();
  /** Whether its jobs make requests. Undefined until one has made a request or has ended. */
  fetches: boolean | undefined;
  /** When it last started a call or got a response. */
  activeAt: number = AT_ONCE;
  /** True once a call of this drain has ended, or has had several responses and asks for more. */
  isMeasured = false;
  /** Moving averages: the requests of a call, the time before a request, and the time of a request. */
  perCall: number | undefined;
  leadMs: number | undefined;
  requestMs: number | undefined;
  /** The time of its slowest recent request. */
  slowestMs: number | undefined;
  /** The most requests that one call has had in flight. */
  parallel = 0;
  /** The requests of each call. Those to the broker need no connection, and do not count. */
  readonly #requests = new WeakMap<HandlerCall, { made: number; inFlight: number }>();

  /** @param perJob The requests of a job in an earlier drain. */
  constructor(queue: QueueState, perJob: number | undefined) {
    this.queue = queue;
    this.perCall = perJob;
    this.fetches = perJob === undefined ? undefined : perJob > 0;
  }

  started(call: HandlerCall): void {
    this.activeAt = call.startedAt;
    if (this.fetches !== false) this.expected.set(call, call.startedAt);
  }

  requested(call: HandlerCall, now: number): void {
    this.fetches = true;
    const { made = 0, inFlight = 0 } = this.#requests.get(call) ?? {};
    this.#requests.set(call, { made: made + 1, inFlight: inFlight + 1 });
    this.isMeasured ||= made - inFlight >= SEVERAL_RESPONSES;
    this.parallel = Math.max(this.parallel, inFlight + 1);
    this.#stopExpecting(call, now);
  }

  /** Call when a request is over, even if it never got a connection. */
  settled(call: HandlerCall): void {
    const requests = this.#requests.get(call);
    if (requests) requests.inFlight -= 1;
  }

  answered(call: HandlerCall, ms: number, now: number): void {
    this.activeAt = now;
    this.requestMs = movingAverage(this.requestMs, ms, WEIGHT);
    this.slowestMs = Math.max(ms, movingAverage(this.slowestMs, ms, WEIGHT));
    const makesAnother = this.perCall === undefined || this.#requestsOf(call) < Math.round(this.perCall);
    if (makesAnother && !call.isOver) this.expected.set(call, now);
  }

  ended(call: HandlerCall, now: number): void {
    this.isMeasured = true;
    // An expected request that never came has taken no time.
    if (this.#stopExpecting(call, now)) this.requestMs &&= movingAverage(this.requestMs, 0, WEIGHT);
    this.perCall = movingAverage(this.perCall, this.#requestsOf(call));
    this.fetches = this.perCall >= FEW_REQUESTS;
  }

  #requestsOf(call: HandlerCall): number {
    return this.#requests.get(call)?.made ?? 0;
  }

  #stopExpecting(call: HandlerCall, now: number): boolean {
    const since = this.expected.get(call);
    if (since !== undefined) this.leadMs = movingAverage(this.leadMs, now - since, WEIGHT);
    return this.expected.delete(call);
  }
}
