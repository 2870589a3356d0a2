/**
 * Enqueues to Cloudflare Queues. Their jobs are run by `handler.ts`.
 *
 * @module
 */
import * as v from "valibot";
import { registerWarnings, type Warn, warnOnConsole } from "../../../adapters/kit/warnings.ts";
import type {
  Broker,
  BrokerLimits,
  BrokerQueue,
  Capability,
  Enqueued,
  NewJob,
  QueueSettings,
  RawBody,
} from "../../../src/broker.ts";
import { byteLength } from "../../../src/define/body.ts";
import { withoutMark } from "../../../src/define/checked.ts";
import { BrokerError, BrokerRefusedError, describeThrown } from "../../../src/errors.ts";
import { EXPIRES_HEADER } from "../../../src/job/enqueue/new_jobs.ts";
import { having, invalid, options, validate } from "../../../src/util/validate.ts";
import type { MessageToSend, QueueBinding } from "../types.ts";
import { RETENTION_FIELDS, Retention, type RetentionOptions } from "./retention.ts";

/** The name of Cloudflare Queues in messages. */
export const CLOUDFLARE_QUEUES = "cloudflare-queues";
/** The most messages in one request, and in one delivered batch. */
export const MAX_MESSAGES = 100;
/** The longest delay of a message, in seconds. */
export const LONGEST_DELAY_S = 86_400;

/** A message may have 128,000 bytes, and a request 256,000. Cloudflare adds up to 100 to each message. */
const MAX_BODY_BYTES = 127_900;
const MAX_REQUEST_BYTES = 256_000;
const OWN_BYTES = 100;

const BINDINGS = v.record(
  v.string(),
  having<QueueBinding>("sendBatch", "a queue's binding. Name it in the Worker's settings, as a producer"),
  "an object with the binding of each queue, such as { emails: env.EMAILS }",
);

/**
 * Enqueues to Cloudflare Queues, as the `broker` of `createJobs`. `createQueueHandler` runs the jobs.
 *
 * @example
 * ```ts
 * const jobs = createJobs({ broker: (env) => new CloudflareQueues({ emails: env.EMAILS }) });
 * await jobs.enqueue(emails, { to: "ada@example.com" });
 * ```
 */
export class CloudflareQueues implements Broker {
  readonly name = CLOUDFLARE_QUEUES;
  readonly capabilities: ReadonlySet<Capability> = new Set<Capability>(["delay", "dottedNames"]);
  readonly #bindings: Readonly<Record<string, QueueBinding>>;
  readonly #retention: Retention;
  readonly #warnings = { warn: warnOnConsole };
  #requests = 0;

  /**
   * @param bindings The binding of each queue, by the name that the queue has in your definition.
   * @throws {InvalidOptionError} if a binding is missing, or an option cannot be used.
   */
  constructor(bindings: Readonly<Record<string, QueueBinding>>, retention: RetentionOptions = {}) {
    this.#bindings = validate(BINDINGS, bindings, "for Cloudflare Queues");
    this.#retention = new Retention(validate(options(RETENTION_FIELDS), retention, "for Cloudflare Queues"));
    registerWarnings(this, this.#warnings);
  }

  get requests(): number {
    return this.#requests;
  }

  queue(name: string, settings: QueueSettings): BrokerQueue {
    const binding = Object.hasOwn(this.#bindings, name) ? this.#bindings[name] : undefined;
    if (binding === undefined) {
      const why = `expected its binding, as in new CloudflareQueues({ ${name}: env.BINDING })`;
      throw invalid(name, undefined, "for Cloudflare Queues", why);
    }
    return new SendingQueue(name, settings, this.#retention, this.#warnings.warn, (messages) => {
      this.#requests += 1;
      return binding.sendBatch(messages);
    });
  }

  async close(): Promise<void> {}
}

class SendingQueue implements BrokerQueue {
  readonly name: string;
  readonly limits: BrokerLimits;
  readonly opensOnEnqueue = true;
  readonly #isForWorker: boolean;
  readonly #retention: Retention;
  readonly #warn: Warn;
  readonly #send: QueueBinding["sendBatch"];

  constructor(
    name: string,
    { leaseMs, rules }: QueueSettings,
    retention: Retention,
    warn: Warn,
    send: QueueBinding["sendBatch"],
  ) {
    this.name = name;
    this.limits = {
      maxBatch: MAX_MESSAGES,
      maxEnqueue: MAX_MESSAGES,
      maxInFlight: Number.POSITIVE_INFINITY,
      maxBodyBytes: MAX_BODY_BYTES,
      leaseMs,
    };
    // Only workers have rules.
    this.#isForWorker = rules !== undefined;
    this.#retention = retention;
    this.#warn = warn;
    this.#send = send;
  }

  async open(): Promise<void> {
    if (this.#isForWorker) await this.claim();
  }

  async enqueue(_requestId: string, jobs: readonly NewJob[]): Promise<readonly Enqueued[]> {
    // All jobs are checked before the first is sent.
    for (const messages of inRequests(this.#dueInTime(jobs))) {
      try {
        await this.#send(messages);
      } catch (error) {
        const why = `Cloudflare Queues did not take the jobs: ${describeThrown(error)}`;
        throw new BrokerError(CLOUDFLARE_QUEUES, "enqueue", why, { cause: error });
      }
    }
    return jobs.map(({ id }) => ({ id, duplicate: false }));
  }

  /**
   * Returns the jobs with delays that end before Cloudflare deletes them. Without a known retention period,
   * such a delay may be valid. It is then shortened, by minutes at most.
   *
   * @throws {RangeError} if a delay is too long.
   */
  #dueInTime(jobs: readonly NewJob[]): readonly NewJob[] {
    const { ms, dueWithinMs, isAssumed } = this.#retention;
    const delayMs = Math.max(...jobs.map((job) => job.delayMs));
    if (delayMs > LONGEST_DELAY_S * 1000) {
      throw new RangeError(`Cloudflare Queues delays a job for at most 24 hours, and delay is ${delayMs} ms`);
    }
    if (delayMs <= dueWithinMs) return jobs;
    const why = `Cloudflare Queues deletes a job after ${ms} ms`;
    if (!isAssumed)
      throw new RangeError(
        `${why}, and delay is ${delayMs} ms. Use at most ${dueWithinMs}, or a longer retention period`,
      );
    const what = 'If your plan is not the free one, pass { plan: "paid" } to CloudflareQueues';
    this.#warn(
      `${why}, and a delay in queue ${this.name} is too long. It is shortened to ${dueWithinMs}. ${what}`,
    );
    return jobs.map((job) => ({ ...job, delayMs: Math.min(job.delayMs, dueWithinMs) }));
  }

  async claim(): Promise<never> {
    const what = "Export queue: createQueueHandler({ definition }) from the Worker that runs them";
    throw new BrokerRefusedError(
      CLOUDFLARE_QUEUES,
      "claim",
      `Cloudflare Queues delivers its jobs by itself. ${what}`,
    );
  }

  settle(): Promise<never> {
    return this.claim();
  }

  renew(): Promise<never> {
    return this.claim();
  }
}

/** Returns the messages for these jobs, in as few requests as their sizes allow. */
function inRequests(jobs: readonly NewJob[]): MessageToSend[][] {
  const requests: MessageToSend[][] = [];
  let bytes = Number.POSITIVE_INFINITY;
  for (const job of jobs) {
    const size = byteLength(job.body) + OWN_BYTES;
    bytes += size;
    if (bytes > MAX_REQUEST_BYTES) {
      requests.push([]);
      bytes = size;
    }
    requests.at(-1)?.push(messageOf(job));
  }
  return requests;
}

/** @throws {RangeError} if Cloudflare Queues cannot do what an option of the job asks for. */
function messageOf({ body, headers, delayMs }: NewJob): MessageToSend {
  const [header] = Object.keys(withoutMark(headers));
  if (header !== undefined) {
    const option = header === EXPIRES_HEADER ? "expires" : "headers";
    throw new RangeError(`Cloudflare Queues does not support ${option}. Put the values into the body`);
  }
  return { ...contentOf(body), delaySeconds: Math.ceil(delayMs / 1000) };
}

/**
 * Returns a body as other consumers expect it: JSON as a value. JSON that would not come back byte for byte
 * is sent as bytes.
 */
function contentOf(body: RawBody): Pick<MessageToSend, "body" | "contentType"> {
  if (typeof body !== "string") return { body, contentType: "bytes" };
  let value: unknown;
  try {
    value = JSON.parse(body);
  } catch {
    return { body, contentType: "text" };
  }
  if (JSON.stringify(value) === body) return { body: value, contentType: "json" };
  return { body: new TextEncoder().encode(body), contentType: "bytes" };
}
