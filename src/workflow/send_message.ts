/**
 * Sends a message to a run's inbox.
 *
 * @module
 */
import * as v from "valibot";
import {
  type Broker,
  type BrokerQueue,
  type FullQueue,
  isFullBroker,
  MOST_SIGNALS_LENGTH,
  type NewJob,
  type Signal,
} from "../broker.ts";
import type { EnqueueOptions } from "../define/enqueue_options.ts";
import { encodeSentValue, encodeValue } from "../define/values.ts";
import {
  InboxFullError,
  InvalidOptionError,
  NotSupportedError,
  QueueAbsentError,
  TooLargeError,
  UnknownJobError,
} from "../errors.ts";
import { withAppHeaders } from "../job/enqueue/new_jobs.ts";
import { intactEntries } from "../job/journal_faults.ts";
import { entryOf } from "../job/list/entries.ts";
import { changeSaved, readSaved } from "../job/saved.ts";
import { EncodedValue, MAX_SIGNAL_LENGTH, signalUnlessOver, storedName } from "../job/waits/signal.ts";
import type { Platform } from "../platform.ts";
import { fullJitter, sleep, withDeadline } from "../util/async.ts";
import { type Duration, duration } from "../util/duration.ts";
import { flag, isRecord, options, validate, validateValue } from "../util/validate.ts";
import { entriesOf } from "./journal/details.ts";
import {
  inheritanceOf,
  lengthOf,
  MAX_INBOX_LENGTH,
  messageSignal,
  type NextRun,
  unreadIn,
} from "./journal/inbox.ts";
import { Journal } from "./journal/journal.ts";
import { changeKept, type KeptMessage } from "./journal/kept_messages.ts";
import { unlist } from "./list/outside_changes.ts";

export interface SendOptions<Input = unknown> {
  /** The sender's own id for this message. The run receives only one message with this name and id. */
  readonly id?: string | undefined;
  /**
   * Starts the run with this body and these options, unless it exists. With `again`, a next run begins under
   * the same id if the run has ended, or ends without reading this message.
   */
  readonly start?:
    | ({ readonly body: Input; readonly again?: boolean | undefined } & Omit<EnqueueOptions, "id" | "unique">)
    | undefined;
  /** Keeps the message for this long if the run does not exist yet. */
  readonly keep?: Duration | undefined;
}

/**
 * - `delivered`: the run has the message in its inbox, or has received it before.
 * - `started`: the run was enqueued, with the message.
 * - `kept`: there is no such run, and the message waits for it.
 * - `ended`: the run is done, cancelled or failed for good, so the message has no effect.
 */
export type SendResult = "delivered" | "started" | "kept" | "ended";

/** The queue that a message goes to. */
export interface Recipient {
  readonly broker: Broker;
  readonly platform: Platform;
  readonly name: string;
  /** The customer on whose behalf the message is sent. */
  readonly customer: string | undefined;
  /** Undefined if the caller does not know the queue's handler. */
  readonly isWorkflow: boolean | undefined;
  readonly requestTimeoutMs: number;
  /** @throws {QueueAbsentError} if the queue does not exist, and `create` is false. */
  open(create: boolean): Promise<BrokerQueue>;
  /** Checks a job. */
  plan(job: { readonly id: string; readonly body: unknown }): Promise<PlannedRun>;
}

interface PlannedRun extends Pick<NewJob, "body"> {
  /** Returns false for a duplicate. */
  enqueue(more: Pick<NewJob, "saved" | "replacesDone">): Promise<boolean>;
}

const SEND = options({
  id: v.optional(v.pipe(v.string("a text"), v.nonEmpty("a text that is not empty"))),
  start: v.optional(
    v.custom<{ readonly body: unknown; readonly again?: unknown }>(
      (start) => isRecord(start) && "body" in start && !("id" in start),
      "an object with the run's body, and without an id",
    ),
  ),
  keep: v.optional(duration(0)),
});

/** How often to look for a run that another sender is starting, and the pause between looks. */
const APPEARS = { tries: 5, pauseMs: 100 } as const;
/** With `again`, other senders' runs may also begin and end between two looks. */
const MAX_AGAIN_TRIES = 30;

const TIMINGS = ["delay", "expires"] as const;
/** Each message with `again` carries that body in the inbox. */
const MAX_NEXT_BODY_LENGTH = 16_000;
const RESERVE = MOST_SIGNALS_LENGTH - MAX_INBOX_LENGTH;

export function encodeMessage(id: string, name: string, value: unknown = true): EncodedValue {
  if (value instanceof EncodedValue) return value;
  const what = `Cannot send message "${name}" to run ${id}: its value`;
  return new EncodedValue(encodeSentValue(value, what, MAX_SIGNAL_LENGTH, `Message "${name}"`));
}

/** See `jobs.send`. */
export async function sendMessage(
  to: Recipient,
  id: string,
  name: string,
  value: unknown,
  given: SendOptions = {},
): Promise<SendResult> {
  const { broker, platform } = to;
  const purpose = "for a message";
  const stored = storedName("id", id, purpose);
  storedName("name", name, purpose);
  const { id: messageId = platform.randomId(), start, keep: keepMs } = validate(SEND, given, purpose);
  const what = `Cannot send message "${name}" to run ${id}`;
  if (start !== undefined && keepMs !== undefined)
    throw new InvalidOptionError(`${what}: start and keep exclude each other. Leave one out`);
  if (to.isWorkflow === false)
    throw new NotSupportedError(`${what}: queue ${to.name} has a plain handler. Use a workflow, or a signal`);
  if (!isFullBroker(broker))
    throw new NotSupportedError(
      `${what}: the ${broker.name} broker does not support workflows. Use another broker`,
    );
  const { json } = encodeMessage(id, name, value);
  const { again: givenAgain = false, ...job } = start ?? { body: undefined };
  const again = validateValue("again", flag, givenAgain, purpose);
  const timing = again && TIMINGS.find((option) => Reflect.get(job, option) !== undefined);
  if (timing)
    throw new InvalidOptionError(
      `${what}: a next run begins at once, so again excludes ${timing}. Use run.sleep`,
    );
  const planned = start && (await to.plan({ ...job, id }));
  const nextBody = again ? encodeValue(planned?.body, what, Infinity) : undefined;
  if (nextBody !== undefined && nextBody.length > MAX_NEXT_BODY_LENGTH)
    throw new TooLargeError(
      `${what}: with again, the body of start may have ${MAX_NEXT_BODY_LENGTH} characters`,
    );
  const { key, tags, headers } = withAppHeaders(job as EnqueueOptions);
  const next = nextBody && JSON.stringify({ body: nextBody, key, tags, headers } satisfies NextRun);
  const signal = messageSignal(messageId, name, json, Math.floor(platform.wallNow()), next);
  const sending = new Sending(to, stored, signal, what);
  // Another sender may start the run at the same time.
  for (let tries = 0; tries <= (again ? MAX_AGAIN_TRIES : APPEARS.tries); tries += 1) {
    if (tries > 1) await sleep(platform, APPEARS.pauseMs * (again ? tries * platform.random() : 1));
    const result = await sending.deliver();
    if (result !== undefined && !(again && result === "ended")) return result;
    if (keepMs !== undefined) return sending.keep(keepMs);
    if (planned === undefined)
      throw new UnknownJobError(
        to.name,
        id,
        "The message was not kept. If it may come first, pass start or keep",
      );
    const started = await (result
      ? sending.startNext(planned)
      : sending.start(planned, again ? new Journal([]) : undefined));
    if (started !== undefined) return started;
  }
  throw new UnknownJobError(
    to.name,
    id,
    "Its id is taken, so it cannot be started. The message was not kept",
  );
}

class Sending {
  readonly #to: Recipient;
  readonly #id: string;
  readonly #signal: Signal;
  /** Begins the messages of errors. */
  readonly #what: string;

  constructor(to: Recipient, id: string, signal: Signal, what: string) {
    this.#to = to;
    this.#id = id;
    this.#signal = signal;
    this.#what = what;
  }

  /** Returns undefined if there is no such run. */
  async deliver(): Promise<SendResult | undefined> {
    try {
      const result = await this.#call("signal", false, (queue) =>
        signalUnlessOver(queue, this.#id, ...this.#signal, RESERVE),
      );
      if (result === "full") throw this.#full();
      return result === "unknown" ? undefined : result === "repeated" ? "delivered" : result;
    } catch (error) {
      if (error instanceof QueueAbsentError) return undefined;
      throw error;
    }
  }

  /**
   * Enqueues the run with the message. Returns undefined if the id is taken.
   *
   * @param last is the journal of the run that it may replace, whose record has `unread` and `doneAt`.
   */
  async start(
    { enqueue }: PlannedRun,
    last?: Journal,
    unread: readonly Signal[] = [],
    doneAt = 0,
  ): Promise<SendResult | undefined> {
    const early = [...unread, this.#signal];
    if (lengthOf(early) > MAX_INBOX_LENGTH) throw this.#full();
    const saved = JSON.stringify(
      changeSaved({}, { early, inherits: last && inheritanceOf(last, early, this.#signal) }),
    );
    return (await enqueue({ saved, ...(last && { replacesDone: { doneAt } }) })) ? "started" : undefined;
  }

  /** Begins the run that follows an ended one. Returns undefined if another sender came first. */
  startNext(planned: PlannedRun): Promise<SendResult | undefined> {
    return this.#call("enqueue", false, async (queue) => {
      const job = await queue.find(this.#id);
      const saved = readSaved(job?.saved);
      if (job?.state === "dead") {
        // A dead letter keeps its id, so a worker begins the next run. Failed undos wait for `resume` first.
        const result = await queue.signal(this.#id, ...this.#signal, RESERVE);
        if (result === "full") throw this.#full();
        if (saved.reason) await queue.runNow(this.#id);
        return result === "delivered" || result === "repeated" ? "delivered" : undefined;
      }
      if (job !== undefined && job.state !== "done") return undefined;
      const last = new Journal(await entriesOf(queue, saved).catch(intactEntries));
      if (last.received.has(this.#signal[0])) return "delivered";
      const result = await this.start(planned, last, unreadIn(last, saved.early ?? []), job?.doneAt);
      // The message is stored, so the caller must not hear of a failure. The entry also expires by itself.
      if (result && job && saved.listing) await unlist(queue, [entryOf(job, saved.listing)]).catch(() => {});
      return result;
    });
  }

  async keep(forMs: number): Promise<SendResult> {
    const signal = this.#signal;
    const { customer, platform } = this.#to;
    const others = (messages: readonly KeptMessage[]): KeptMessage[] =>
      messages.filter((one) => one.signal[0] !== signal[0] || one.customer !== customer);
    await this.#changeKept((messages) => {
      if (others(messages).length < messages.length) return messages;
      if (lengthOf([signal, ...messages.map((one) => one.signal)]) > MAX_INBOX_LENGTH) throw this.#full();
      return [...messages, { signal, customer, until: Math.floor(platform.wallNow()) + forMs }];
    });
    // Tries again, because the run may have begun and read its kept messages just before this one was stored.
    const result = await this.deliver();
    if (result !== undefined) await this.#changeKept(others);
    return result ?? "kept";
  }

  async #changeKept(change: Parameters<typeof changeKept>[3]): Promise<void> {
    const { platform } = this.#to;
    for (let conflicts = 0; ; conflicts += 1) {
      const write = { now: Math.floor(platform.wallNow()), version: platform.randomId() };
      if (await this.#call("writeRecords", true, (queue) => changeKept(queue, this.#id, write, change)))
        return;
      await sleep(platform, fullJitter(conflicts + 1, platform.random(), 10, 1_000));
    }
  }

  async #call<T>(verb: string, create: boolean, call: (queue: FullQueue) => Promise<T>): Promise<T> {
    const { broker, platform, requestTimeoutMs, open } = this.#to;
    const reply = call((await open(create)) as FullQueue);
    // An adapter may need several requests.
    return withDeadline(platform, requestTimeoutMs * 4, broker.name, verb, reply);
  }

  #full(): InboxFullError {
    return new InboxFullError(
      `${this.#what}: its inbox is full, with up to ${MAX_INBOX_LENGTH} characters. Send it again when the run has received some`,
    );
  }
}
