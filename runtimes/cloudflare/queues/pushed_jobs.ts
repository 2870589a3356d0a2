/**
 * A batch that Cloudflare Queues delivered, as a queue that a drain empties.
 *
 * @module
 */
import type {
  Broker,
  BrokerLimits,
  BrokerQueue,
  ClaimReply,
  ClaimRequest,
  Delivery,
  RenewResult,
  Settlement,
  SettleResult,
  Verdict,
} from "../../../src/broker.ts";
import { toJson } from "../../../src/define/body.ts";
import type { WorkerQueue } from "../../../src/define/worker.ts";
import { describeThrown, NotSupportedError } from "../../../src/errors.ts";
import type { LogLevel, LogSink } from "../../../src/log.ts";
import type { MessageBatch, MessageToSend, QueueBinding, QueueMessage } from "../types.ts";
import { CLOUDFLARE_QUEUES, LONGEST_DELAY_S, MAX_MESSAGES } from "./broker.ts";
import type { Retention } from "./retention.ts";

const EXPIRING =
  "Cloudflare would delete the job before its next attempt, so it becomes a dead letter. If its queue keeps messages for longer, set plan or retentionMs";
const SHORTENED =
  "The retry comes earlier than asked, because Cloudflare would delete the job before. If its queue keeps messages for longer, set plan or retentionMs";
const NOT_KEPT =
  "Cloudflare deletes this dead letter after its queue's retention period. To keep it, pass keepDeadLetters";
const UNFINISHED =
  "The job did not finish in its last delivery, so it becomes a dead letter. Raise max_retries and maxRetries, or lower max_batch_size";

/**
 * The broker of a batch. Cloudflare holds the jobs until the invocation has ended, so their lease cannot be
 * lost: `fenced`.
 */
export const BATCH_BROKER: Pick<Broker, "name" | "capabilities"> = {
  name: CLOUDFLARE_QUEUES,
  capabilities: new Set(["fenced"]),
};

/** Returns the limits of a batch for this queue of a worker. */
export function batchLimits({ options }: WorkerQueue): BrokerLimits {
  const { leaseMs } = options.settings;
  const maxInFlight = Number.POSITIVE_INFINITY;
  return { maxBatch: MAX_MESSAGES, maxEnqueue: 0, maxInFlight, maxBodyBytes: 0, leaseMs };
}

/** A queue that Eddy moves dead letters to, or the consumer's setting by which Cloudflare moves them. */
export type DeadLetterPlace = QueueBinding | "dead_letter_queue";

interface PushedJobsOptions {
  /** Receives the jobs. */
  readonly queue: WorkerQueue;
  /** How often Cloudflare delivers a job again. */
  readonly maxRetries: number;
  readonly deadLetters: DeadLetterPlace;
  /** True if the Worker renews the messages in `deadLetters`. */
  readonly areKept: boolean;
  readonly retention: Retention;
  readonly log: LogSink;
}

export class PushedJobs implements BrokerQueue {
  readonly name: string;
  readonly limits: BrokerLimits;
  readonly #messages: readonly QueueMessage[];
  readonly #options: PushedJobsOptions;
  #claimed = 0;
  /** Cloudflare acks a message that was neither acked nor retried. These still need one of them. */
  readonly #open: Set<QueueMessage>;
  /** Dead letters on their way to their queue. */
  readonly #leaving: Promise<void>[] = [];

  constructor({ messages }: MessageBatch, options: PushedJobsOptions) {
    this.name = options.queue.handler.queue.name;
    this.limits = batchLimits(options.queue);
    this.#messages = messages;
    this.#open = new Set(messages);
    this.#options = options;
  }

  /** Returns the broker that has only this queue. */
  get broker(): Broker {
    return { ...BATCH_BROKER, requests: 0, queue: () => this, close: async () => {} };
  }

  async open(): Promise<void> {}

  /** Ignores `maxBytes`, because the whole batch is in memory already. */
  async claim({ leaseId, max }: ClaimRequest): Promise<ClaimReply> {
    const from = this.#claimed;
    const taken = this.#messages.slice(from, from + max);
    this.#claimed += taken.length;
    const deliveries = taken.map((message, index) => this.#deliveryOf(message, leaseId, from + index));
    return { deliveries, nextDueMs: this.#claimed < this.#messages.length ? 0 : undefined };
  }

  #deliveryOf(message: QueueMessage, leaseId: string, index: number): Delivery {
    const { codec } = this.#options.queue.handler.queue;
    return {
      id: message.id,
      leaseId,
      token: String(index),
      attempt: message.attempts,
      suspect: false,
      enqueuedAt: message.timestamp.getTime(),
      headers: {},
      priority: "normal",
      ...contentOf(message.body, codec === "json"),
    };
  }

  async settle(settlements: readonly Settlement[]): Promise<readonly SettleResult[]> {
    return settlements.map(({ delivery, verdict }) => {
      this.#settle(this.#messages[Number(delivery.token)] as QueueMessage, verdict as Verdict);
      return "done";
    });
  }

  #settle(message: QueueMessage, verdict: Verdict): void {
    // A repeated verdict counts once.
    if (!this.#open.delete(message)) return;
    if (verdict.kind === "ack") return message.ack();
    if (verdict.kind === "dead") return this.#endAsDeadLetter(message);
    if (message.attempts > this.#options.maxRetries) {
      this.#report(message, UNFINISHED);
      return this.#endAsDeadLetter(message);
    }
    const wantedMs = verdict.kind === "retry" ? Math.min(verdict.delayMs, LONGEST_DELAY_S * 1000) : 0;
    const delayMs = this.#options.retention.retryDelayMs(Date.now() - message.timestamp.getTime(), wantedMs);
    if (delayMs === undefined) {
      this.#report(message, EXPIRING);
      return this.#endAsDeadLetter(message);
    }
    if (delayMs < wantedMs) this.#report(message, SHORTENED, "warn");
    message.retry({ delaySeconds: Math.ceil(delayMs / 1000) });
  }

  #endAsDeadLetter(message: QueueMessage): void {
    const { deadLetters } = this.#options;
    if (deadLetters === "dead_letter_queue") message.retry({ delaySeconds: 0 });
    else this.#leaving.push(this.#move(message, deadLetters));
  }

  async #move(message: QueueMessage, deadLetters: QueueBinding): Promise<void> {
    try {
      // Refusing the whole batch instead would make Cloudflare delete healthy jobs too.
      if (!deadLetters) throw new Error("deadLetters returned no binding");
      await deadLetters.sendBatch([copyOfMessage(message)]);
      message.ack();
      if (!this.#options.areKept) this.#report(message, NOT_KEPT, "warn");
    } catch (error) {
      this.#report(message, `Could not move the job to the deadLetters queue: ${describeThrown(error)}`);
      message.retry({ delaySeconds: 0 });
    }
  }

  #report({ id, attempts }: QueueMessage, text: string, level: LogLevel = "error"): void {
    this.#options.log(level, text, { queue: this.name, job: id, attempt: attempts });
  }

  /** The number of jobs without a verdict. */
  get left(): number {
    return this.#open.size;
  }

  /** Call when the drain has ended. Jobs without a verdict are delivered again. */
  async finish(): Promise<void> {
    for (const message of this.#open) this.#settle(message, { kind: "release" });
    await Promise.all(this.#leaving);
  }

  /** Cloudflare holds the batch as long as the invocation runs. */
  async renew(leaseIds: readonly string[]): Promise<readonly RenewResult[]> {
    return leaseIds.map(() => "held");
  }

  async enqueue(): Promise<never> {
    throw new NotSupportedError("A batch takes no jobs. Enqueue with new CloudflareQueues({ … })");
  }
}

/** Returns a new message with the same body. */
export function copyOfMessage({ body }: QueueMessage): MessageToSend {
  const { broken } = contentOf(body, true);
  if (broken !== undefined) return { body, contentType: "v8" };
  // Cloudflare may deliver bytes as an ArrayBuffer, but takes only a view.
  if (body instanceof ArrayBuffer) return { body: new Uint8Array(body), contentType: "bytes" };
  return { body, contentType: body instanceof Uint8Array ? "bytes" : "json" };
}

/** Returns a message's body as Eddy's brokers store it. */
function contentOf(body: unknown, isJson: boolean): Pick<Delivery, "body" | "broken"> {
  if (body instanceof ArrayBuffer) return { body: new Uint8Array(body) };
  if (body instanceof Uint8Array || (typeof body === "string" && !isJson)) return { body };
  try {
    return { body: toJson(body) };
  } catch (error) {
    return { body: "", broken: (error as TypeError).message };
  }
}
