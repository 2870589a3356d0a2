/**
 * A Broker for queues in Durable Objects. Use it outside of those objects: in a Worker's HTTP API, in a cron,
 * or in another object.
 *
 * @module
 */

import { checkedQueue } from "../../../../adapters/kit/checked_queue.ts";
import { joinCalls } from "../../../../adapters/kit/joined_calls.ts";
import { ALL_BUT_WAITS } from "../../../../adapters/kit/offers.ts";
import { type QueueMethods, wrapQueue } from "../../../../adapters/kit/wrap_queue.ts";
import { OBJECT_BROKER } from "../../../../adapters/sqlite/connection/durable_object_driver.ts";
import type {
  Broker,
  BrokerQueue,
  Capability,
  ClaimRequest,
  JobState,
  QueueSettings,
  Settlement,
} from "../../../../src/broker.ts";
import { type Diagnostics, isScratchName } from "../../../../src/diagnostics.ts";
import type { ObjectNamespace } from "../../types.ts";
import { type ObjectEvents, objectContext } from "../shared/events.ts";
import {
  type ForgetArguments,
  OBJECT_VERBS,
  type ObjectCall,
  objectLimits,
  type QueueObjectStub,
  replyTo,
} from "./protocol.ts";
import { remoteWatchJob, WATCH_MS, type WatchSocket } from "./watch.ts";

/** The most bytes of bodies that one claim returns. A response of an object may have 32 MB. */
const MAX_REPLY_BYTES = 8_000_000;

/** An object cannot notify a worker of new jobs. */
const CAPABILITIES: ReadonlySet<Capability> = ALL_BUT_WAITS.difference(new Set(["wake"]));

export interface DurableObjectBrokerOptions {
  /** The binding of the class that `queueObject` returned. */
  readonly namespace: ObjectNamespace;
  /**
   * Returns the name of the object that keeps a queue. Default: the queue's name. With other names, follow-up
   * jobs for other queues need `objectOf` of `queueObject`.
   */
  readonly objectName?: (queue: string) => string;
}

/** Calls the object of one queue. */
type CallObject = (verb: ObjectCall["verb"], args: readonly unknown[]) => Promise<unknown>;

type Stub = QueueObjectStub & { fetch(url: string, init: RequestInit): Promise<{ webSocket?: unknown }> };

/**
 * Connects one invocation to queues in Durable Objects. Each queue has an object of its own. Creating a
 * broker does no I/O.
 *
 * @example
 * ```ts
 * const broker = new DurableObjectBroker({ namespace: env.EDDY_QUEUE });
 * ```
 */
export class DurableObjectBroker implements Broker {
  readonly name = OBJECT_BROKER;
  readonly capabilities: ReadonlySet<Capability> = CAPABILITIES;
  readonly #namespace: ObjectNamespace;
  readonly #objectName: (queue: string) => string;
  #requests = 0;
  isClosed = false;

  constructor(options: DurableObjectBrokerOptions) {
    this.#namespace = options.namespace;
    this.#objectName = options.objectName ?? ((queue) => queue);
  }

  get requests(): number {
    return this.#requests;
  }

  queue(name: string, settings: QueueSettings): BrokerQueue {
    // Only what the object needs, because it travels with each call.
    const { leaseMs, requestTimeoutMs, dedupeWindowMs, rules } = settings;
    const sent = { leaseMs, requestTimeoutMs, dedupeWindowMs };
    const call: CallObject = (verb, args) => {
      // Only `open` sends the rules. Any call may reopen the queue, and would then bring back old rules.
      const withRules = verb === "open" ? { ...sent, rules } : sent;
      return this.#call({ queue: name, settings: withRules, verb, args });
    };
    const connect = (ticket: string): Promise<WatchSocket> => this.#connect(name, ticket, requestTimeoutMs);
    return checkedQueue(this, name, settings, () => objectQueue(name, leaseMs, call, connect));
  }

  diagnostics(requestTimeoutMs: number): Diagnostics {
    const settings = { leaseMs: 0, requestTimeoutMs, dedupeWindowMs: 0 };
    return {
      deleteScratch: async (queue) => {
        await this.#call({ queue, settings, verb: "deleteScratch", args: [] });
      },
    };
  }

  async close(): Promise<void> {
    this.isClosed = true;
  }

  async #call(call: ObjectCall): Promise<unknown> {
    const { queue, settings, verb } = call;
    const timeoutMs = settings.requestTimeoutMs + (verb === "watchJob" ? WATCH_MS : 0);
    const send = (sent: ObjectCall) => replyTo(this.#stub(queue).eddy(sent), verb, timeoutMs);
    const events = objectContext?.getStore() as ObjectEvents | undefined;
    return await (events?.nested((depth) => send({ ...call, depth })) ?? send(call));
  }

  async #connect(queue: string, ticket: string, timeoutMs: number): Promise<WatchSocket> {
    const answer = this.#stub(queue)
      .fetch(ticket, { headers: { upgrade: "websocket" } })
      // An object that has restarted does not know the ticket.
      .then(({ webSocket: value }) => (value ? { ok: true as const, value } : Promise.reject()));
    return (await replyTo(answer, "watchJob", timeoutMs)) as WatchSocket;
  }

  /** Returns a stub for one request. */
  #stub(queue: string): Stub {
    // Some errors break a stub for good, so each call gets a new one. That costs nothing.
    const namespace = this.#namespace;
    // A scratch queue never shares an object, because its object is erased afterwards.
    const name = isScratchName(queue) ? queue : this.#objectName(queue);
    this.#requests += 1;
    return namespace.get(namespace.idFromName(name)) as Stub;
  }
}

/** Returns a queue whose methods call its object. */
function objectQueue(
  name: string,
  leaseMs: number,
  call: CallObject,
  connect: (ticket: string) => Promise<WatchSocket>,
): BrokerQueue {
  const calls = OBJECT_VERBS.map((verb) => [verb, (...args: unknown[]) => call(verb, args)]);
  const remote = {
    ...(Object.fromEntries(calls) as QueueMethods),
    name,
    limits: objectLimits(leaseMs),
    // The object opens its queue at every call.
    opensOnEnqueue: true,
    peeksSignals: true,
    memo: undefined as string | undefined,
  };
  // An object that still has the code of the previous release knows only the verb for one job.
  const forgetTogether = joinCalls(remote.limits.maxBatch, async (jobs: readonly ForgetArguments[]) =>
    jobs.length > 1
      ? ((await call("forgetMany", [...jobs])) as boolean[])
      : [await remote.forget(...(jobs[0] as ForgetArguments))],
  );
  return wrapQueue(remote, () => ({
    open: async () => {
      remote.memo = (await call("open", [])) as string | undefined;
    },
    forget: (...job) => forgetTogether(job),
    claim: (request) => remote.claim(sendable(request)),
    settle: (settle) => remote.settle(settle.map(slim)),
    exchange: ({ settle, claim, ...others }) =>
      remote.exchange({ ...others, settle: settle.map(slim), claim: claim && sendable(claim) }),
    // During a deploy, an object of the previous release would otherwise take only the id's first job.
    cancel: (id) => call("cancel", [id, { all: true }]) as Promise<JobState | undefined>,
    watchJob: remoteWatchJob((args) => call("watchJob", args), connect),
  }));
}

/** Returns a settlement without the job's body, headers and signals, which the object does not need. */
function slim({ delivery, verdict }: Settlement): Settlement {
  return { delivery: { ...delivery, body: "", headers: {}, signals: undefined }, verdict };
}

/**
 * Returns a claim as it is sent to the object: with a limit of bytes, and without the signal, which cannot
 * travel.
 */
function sendable({ leaseId, max, maxBytes, waitMs }: ClaimRequest): ClaimRequest {
  return { leaseId, max, maxBytes: Math.min(maxBytes ?? MAX_REPLY_BYTES, MAX_REPLY_BYTES), waitMs };
}
