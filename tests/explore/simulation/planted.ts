/**
 * Brokers that break one promise each, to test that the model notices.
 *
 * @module
 */
import type {
  BrokerQueue,
  ClaimReply,
  ClaimRequest,
  Delivery,
  ExchangeReply,
  ExchangeRequest,
  JobState,
  NewJob,
  QueueRules,
  RenewResult,
  Settlement,
  SettleResult,
} from "../../../src/broker.ts";
import type { Promised } from "./violation.ts";

/** The differences of a faulty broker. */
interface Twist {
  readonly enqueue?: (jobs: readonly NewJob[]) => readonly NewJob[];
  readonly claim?: (queue: BrokerQueue, request: ClaimRequest) => Promise<ClaimReply>;
  readonly deliver?: (deliveries: readonly Delivery[]) => readonly Delivery[];
  readonly settle?: (settlement: Settlement) => Settlement;
  readonly settled?: (result: SettleResult) => SettleResult;
  readonly renewed?: (result: RenewResult) => RenewResult;
  readonly cancel?: (queue: BrokerQueue, id: string) => Promise<JobState | undefined>;
  readonly due?: (nextDueMs: number | undefined) => number | undefined;
}

export interface Planted {
  readonly name: string;
  /** The promises that this breaks. One of them must be reported. */
  readonly breaks: readonly Promised[];
  readonly twist: () => Twist;
  /** The rules that the broker keeps instead of the given ones. */
  readonly rules?: (rules: QueueRules) => QueueRules;
}

export const PLANTED: readonly Planted[] = [
  {
    name: "delivers a held job to a second worker",
    breaks: ["twoHolders", "wrongAnswer"],
    twist: () => {
      let last: Delivery | undefined;
      return {
        claim: async (queue, request) => {
          const reply = await queue.claim(request);
          if (reply.deliveries.length >= request.max || last === undefined) {
            last ??= reply.deliveries[0];
            return reply;
          }
          const again = { ...last, leaseId: request.leaseId, token: "again", attempt: last.attempt + 1 };
          last = undefined;
          return { ...reply, deliveries: [...reply.deliveries, again] };
        },
      };
    },
  },
  {
    name: "accepts a verdict with an expired lease",
    breaks: ["lateFence"],
    twist: () => ({ settled: () => "done" }),
  },
  {
    name: "lets a late copy of a claim take jobs",
    breaks: ["wrongAnswer"],
    twist: () => {
      let copies = 0;
      return {
        claim: async (queue, request) => {
          const reply = await queue.claim(request);
          if (reply.deliveries.length > 0) return reply;
          copies += 1;
          const fresh = await queue.claim({ ...request, leaseId: `fresh-${copies}` });
          return {
            ...fresh,
            deliveries: fresh.deliveries.map((one) => ({ ...one, leaseId: request.leaseId })),
          };
        },
      };
    },
  },
  {
    name: "uses an attempt for a release",
    breaks: ["wrongAttempt"],
    twist: () => {
      const released = new Map<string, number>();
      return {
        settle: (one) => {
          if (one.verdict.kind === "release") {
            released.set(one.delivery.id, (released.get(one.delivery.id) ?? 0) + 1);
          }
          return one;
        },
        deliver: (all) => all.map((one) => ({ ...one, attempt: one.attempt + (released.get(one.id) ?? 0) })),
      };
    },
  },
  {
    name: "forgets that a worker vanished",
    breaks: ["wrongSuspect"],
    twist: () => ({ deliver: (all) => all.map((one) => ({ ...one, suspect: false })) }),
  },
  {
    name: "ignores the delay of a retry",
    breaks: ["wrongAnswer"],
    twist: () => ({
      settle: (one) =>
        one.verdict.kind === "retry" ? { ...one, verdict: { ...one.verdict, delayMs: 0 } } : one,
    }),
  },
  {
    name: "loses a retried job",
    breaks: ["stranded", "noProgress", "lostJob", "wrongAnswer"],
    twist: () => ({
      settle: (one) => (one.verdict.kind === "retry" ? { ...one, verdict: { kind: "ack" } } : one),
    }),
  },
  {
    name: "loses dead letters",
    breaks: ["deadUnjustly"],
    twist: () => ({
      settle: (one) => (one.verdict.kind === "dead" ? { ...one, verdict: { kind: "ack" } } : one),
    }),
  },
  {
    name: "delivers the newest job first",
    breaks: ["wrongOrder"],
    twist: () => ({ deliver: (all) => [...all].reverse() }),
  },
  {
    name: "returns too few jobs",
    breaks: ["stranded"],
    twist: () => ({
      claim: (queue, request) => queue.claim({ ...request, max: Math.max(1, request.max - 1) }),
    }),
  },
  {
    name: "renews an expired lease",
    breaks: ["wrongAnswer"],
    twist: () => ({ renewed: () => "held" }),
  },
  {
    name: "reports the next due job too late",
    breaks: ["wrongAnswer"],
    twist: () => ({ due: (ms) => (ms === undefined ? undefined : ms + 100) }),
  },
  {
    name: "accepts a second job with the same id",
    breaks: ["duplicate"],
    twist: () => ({ enqueue: (jobs) => jobs.map((job) => ({ ...job, dedupe: false })) }),
  },
  {
    name: "changes bodies",
    breaks: ["bodyChanged", "threw"],
    twist: () => ({ deliver: (all) => all.map((one) => ({ ...one, body: `${one.body} ` })) }),
  },
  {
    name: "forgets what jobs have saved",
    breaks: ["savedLost"],
    twist: () => ({ deliver: (all) => all.map(({ saved: _, ...one }) => one) }),
  },
  {
    name: "adds no follow-ups",
    breaks: ["stranded", "noProgress"],
    twist: () => ({
      settle: (one) => (one.verdict.kind === "ack" ? { ...one, verdict: { kind: "ack" } } : one),
    }),
  },
  {
    name: "keeps a job that was cancelled",
    breaks: ["wrongAnswer", "heldAtEnd"],
    twist: () => ({ cancel: async (queue, id) => (await queue.find?.(id))?.state }),
  },
];

/** Wraps a queue of a correct broker. */
export function twisted(queue: BrokerQueue, twist: Twist): BrokerQueue {
  const {
    deliver = (all) => all,
    settle = (one) => one,
    settled = (one) => one,
    renewed = (one) => one,
  } = twist;
  const due = twist.due ?? ((ms) => ms);
  const claim = async (request: ClaimRequest): Promise<ClaimReply> => {
    const reply = await (twist.claim?.(queue, request) ?? queue.claim(request));
    return { ...reply, deliveries: deliver(reply.deliveries), nextDueMs: due(reply.nextDueMs) };
  };
  const settleAll = async (all: readonly Settlement[]) => (await queue.settle(all.map(settle))).map(settled);
  const renew = async (leaseIds: readonly string[]) => (await queue.renew(leaseIds)).map(renewed);
  const faulty: Partial<BrokerQueue> = {
    enqueue: (requestId, jobs) => queue.enqueue(requestId, twist.enqueue?.(jobs) ?? jobs),
    claim,
    settle: settleAll,
    renew,
    ...(twist.cancel && { cancel: (id) => twist.cancel?.(queue, id) as Promise<JobState | undefined> }),
    exchange: async (request: ExchangeRequest): Promise<ExchangeReply> => ({
      settled: await settleAll(request.settle),
      renewed: await renew(request.renew),
      claimed: request.claim && (await claim(request.claim)),
    }),
  };
  return new Proxy(queue, {
    get: (target, name: keyof BrokerQueue) => {
      const value = faulty[name] ?? target[name];
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
}
