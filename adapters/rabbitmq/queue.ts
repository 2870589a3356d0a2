import type { AMQPMessage } from "@cloudamqp/amqp-client";
import type {
  BrokerLimits,
  BrokerQueue,
  ClaimReply,
  ClaimRequest,
  ClearedState,
  Delivery,
  Enqueued,
  JobState,
  NewJob,
  PeekedJob,
  PeekOptions,
  QueueSettings,
  RenewResult,
  Settlement,
  SettleResult,
} from "../../src/broker.ts";
import { NotSupportedError, searchFor } from "../kit/core.ts";
import type { RabbitMqClaims } from "./claims.ts";
import { type RabbitMqConnection, replyCode, withinTimeout } from "./connection.ts";
import { copied, deadLetterOf, propertiesOf } from "./message.ts";
import { deadName, type Publisher } from "./publisher.ts";

/** A classic queue sends at most 200 messages before it waits for the connection. */
const MAX_AT_ONCE = 200;

/** RabbitMQ 4 refuses larger messages, unless its `max_message_size` is raised. */
const MAX_BODY_BYTES = 16 * 1024 * 1024;

/** How many dead letters are read at a time. */
const PAGE = 100;

export class RabbitMqQueue implements BrokerQueue {
  readonly name: string;
  readonly limits: BrokerLimits;
  readonly opensOnEnqueue = true;
  readonly #settings: QueueSettings;
  readonly #connection: RabbitMqConnection;
  readonly #publisher: Publisher;
  readonly #claims: RabbitMqClaims;

  constructor(
    name: string,
    settings: QueueSettings,
    parts: {
      readonly connection: RabbitMqConnection;
      readonly publisher: Publisher;
      readonly claims: RabbitMqClaims;
    },
  ) {
    this.name = name;
    this.#settings = settings;
    this.#connection = parts.connection;
    this.#publisher = parts.publisher;
    this.#claims = parts.claims;
    this.limits = {
      maxBatch: MAX_AT_ONCE,
      maxEnqueue: 1000,
      maxInFlight: Infinity,
      maxBodyBytes: MAX_BODY_BYTES,
      leaseMs: settings.leaseMs,
    };
  }

  open(): Promise<void> {
    const { create = true } = this.#settings;
    const opening = create ? this.#publisher.declare(this.name) : this.#publisher.assertExists(this.name);
    return this.#publisher.within("open", this.#settings.requestTimeoutMs, opening);
  }

  enqueue(_requestId: string, jobs: readonly NewJob[]): Promise<readonly Enqueued[]> {
    return this.#publisher.within("enqueue", this.#settings.requestTimeoutMs, this.#enqueue(jobs));
  }

  claim(request: ClaimRequest): Promise<ClaimReply> {
    const { leaseMs, requestTimeoutMs } = this.#settings;
    // The worker counts the lease from when it sent the claim.
    const waitMs = Math.min(request.waitMs, leaseMs / 4);
    const claiming = this.#claims.claim(request, { waitMs, leaseMs, timeoutMs: requestTimeoutMs });
    return withinTimeout("claim", waitMs + requestTimeoutMs, claiming);
  }

  settle(settlements: readonly Settlement[]): Promise<readonly SettleResult[]> {
    const results = settlements.map(async ({ delivery, verdict }) => {
      const lease = this.#claims.lease(delivery.leaseId);
      return lease?.settle(delivery.token, (message) => this.#keep(message, delivery, verdict)) ?? "lost";
    });
    // A verdict that fails does not keep the others from being sent.
    return this.#within(
      "settle",
      this.#claims.track(Promise.allSettled(results)).then(() => Promise.all(results)),
    );
  }

  renew(leaseIds: readonly string[]): Promise<readonly RenewResult[]> {
    const renewals = leaseIds.map(async (id) =>
      (await this.#claims.renew(id, this.#settings.leaseMs)) ? "held" : "lost",
    );
    return this.#within("renew", Promise.all(renewals));
  }

  async abandon(leaseIds: readonly string[]): Promise<void> {
    const releases = leaseIds.map((id) => this.#claims.abandon(id, this.#settings.requestTimeoutMs));
    await this.#within("abandon", this.#claims.track(Promise.all(releases)));
  }

  peek(state: JobState, limit: number, options: PeekOptions = {}): Promise<readonly PeekedJob[]> {
    if (state !== "dead") return refuse("peek", `show ${state} jobs. It can show dead letters`);
    return this.#within("peek", this.#peekDead(limit, options));
  }

  clear(states: readonly ClearedState[]): Promise<number> {
    if (states.includes("delayed")) return refuse("clear", "delete the delayed jobs of a single queue");
    return this.#within("clear", this.#clear(states));
  }

  redrive(options: { readonly ids?: readonly string[]; readonly limit: number }): Promise<number> {
    return this.#within("redrive", this.#redrive(options));
  }

  async #enqueue(jobs: readonly NewJob[]): Promise<readonly Enqueued[]> {
    await this.#publisher.declare(this.name);
    const nowMs = Date.now();
    const messages = jobs.map((job) => ({
      body: job.body,
      properties: propertiesOf(job, nowMs),
      delayMs: job.delayMs,
    }));
    await this.#publisher.publish(this.name, messages, this.#settings.requestTimeoutMs);
    return jobs.map(({ id }) => ({ id, duplicate: false }));
  }

  /** Publishes a copy of a job that is not finished. Its message is deleted afterwards. */
  async #keep(
    message: AMQPMessage,
    { id, attempt, suspect }: Delivery,
    verdict: Settlement["verdict"],
  ): Promise<void> {
    if (verdict.kind === "ack" || verdict.kind === "save") return;
    const body = message.body ?? "";
    const publish = (queue: string, changes: Parameters<typeof copied>[1], delayMs = 0) => {
      const copy = { body, properties: copied(message, { id, ...changes }), delayMs };
      return this.#publisher.publish(queue, [copy], this.#settings.requestTimeoutMs);
    };
    await this.#publisher.declare(this.name);
    if (verdict.kind === "retry")
      await publish(this.name, { attempts: attempt - (verdict.isFree ? 1 : 0) }, verdict.delayMs);
    if (verdict.kind === "release") await publish(this.name, { attempts: attempt - 1, suspect });
    if (verdict.kind === "dead") {
      const { attempts = attempt, error } = verdict;
      await publish(deadName(this.name), { attempts, error, diedAt: Date.now() });
    }
  }

  async #peekDead(limit: number, { search = "", newestFirst = false }: PeekOptions): Promise<PeekedJob[]> {
    const isWanted = searchFor(search);
    const found: PeekedJob[] = [];
    await this.#readDead(async (page) => {
      found.push(...page.map(deadLetterOf).filter(isWanted));
      if (newestFirst) found.splice(0, found.length - limit);
      return newestFirst || found.length < limit;
    });
    return newestFirst ? found.reverse() : found.slice(0, limit);
  }

  async #redrive({
    ids,
    limit,
  }: {
    readonly ids?: readonly string[];
    readonly limit: number;
  }): Promise<number> {
    const wanted = ids && new Set(ids);
    let count = 0;
    await this.#readDead(async (page) => {
      const chosen = page
        .filter(({ properties }) => wanted?.has(properties.messageId ?? "") ?? true)
        .slice(0, limit - count);
      const copies = chosen.map((message) => ({
        body: message.body ?? "",
        properties: copied(message, { attempts: 0 }),
        delayMs: 0,
      }));
      await this.#publisher.publish(this.name, copies, this.#settings.requestTimeoutMs);
      await Promise.all(chosen.map((message) => message.ack()));
      count += chosen.length;
      return count < limit;
    });
    return count;
  }

  async #clear(states: readonly ClearedState[]): Promise<number> {
    const queues = [
      ...(states.includes("ready") ? [this.name] : []),
      ...(states.includes("dead") ? [deadName(this.name)] : []),
    ];
    let count = 0;
    for (const queue of queues) {
      const channel = await this.#connection.newChannel();
      const purged = await channel.queuePurge(queue).catch(unlessMissing);
      count += purged?.messageCount ?? 0;
      if (!channel.closed) await channel.close();
    }
    return count;
  }

  /**
   * Calls `read` with the dead letters, oldest first, until it returns false. Those that it does not ack stay
   * where they are.
   */
  async #readDead(read: (page: readonly AMQPMessage[]) => Promise<boolean>): Promise<void> {
    const channel = await this.#connection.newChannel();
    try {
      for (let isWanted = true; isWanted;) {
        const next = () => channel.basicGet(deadName(this.name), { noAck: false });
        const page = await Promise.all(Array.from({ length: PAGE }, next)).catch(unlessMissing);
        const messages = page?.filter((message) => message !== null) ?? [];
        isWanted = (await read(messages)) && messages.length === PAGE;
      }
    } finally {
      if (!channel.closed) await channel.close();
    }
  }

  #within<T>(verb: string, work: Promise<T>): Promise<T> {
    return withinTimeout(verb, this.#settings.requestTimeoutMs, work);
  }
}

/** A queue without dead letters may have no queue for them. */
function unlessMissing(error: unknown): undefined {
  if (replyCode(error) !== 404) throw error;
}

async function refuse(verb: string, fault: string): Promise<never> {
  throw new NotSupportedError(`Cannot ${verb}: RabbitMQ cannot ${fault}`);
}
