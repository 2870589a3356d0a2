/**
 * A producer's methods that connect when they are called.
 *
 * @module
 */
import type { GroupOptions, QueueRef } from "../../src/define/enqueue_options.ts";
import { BrokerError, EnqueueError } from "../../src/errors.ts";
import { APP_HEADERS } from "../../src/job/enqueue/headers.ts";
import { EncodedBody } from "../../src/job/enqueue/new_jobs.ts";
import { Producer } from "../../src/producer/producer.ts";
import { isRecord } from "../../src/util/validate.ts";
import type { AppHeaders } from "./app_headers.ts";
import type { Host } from "./host.ts";
import type { Waking } from "./waking.ts";

/** The methods that enqueue, find and manage jobs. */
export interface ProducerMethods extends Omit<Producer, "with"> {
  /** Returns methods that enqueue within your own database transaction. */
  with(transaction: object): ProducerMethods;
}

export function lazyProducer(
  produce: Host["produce"],
  onEnqueued: (queue: QueueRef) => void,
  headers: AppHeaders | undefined,
  waking: Waking,
  isInTransaction = false,
): ProducerMethods {
  const methods = Object.getOwnPropertyNames(Producer.prototype)
    .filter((name) => name !== "constructor")
    .map((name) => [
      name,
      async (...given: unknown[]) => {
        const args = snapshot(name, headers ? withHeaders(name, given, headers) : given);
        const call = (producer: Producer) => Reflect.get(producer, name).apply(producer, args);
        const result = await produce(call).catch(async (error: unknown) => {
          // The change may have arrived.
          if (error instanceof EnqueueError || error instanceof BrokerError)
            await waking.called(name, [], isInTransaction);
          throw error;
        });
        await waking.called(name, args, isInTransaction);
        if (name === "enqueue" || name === "enqueueMany") onEnqueued(args[0] as QueueRef);
        return result;
      },
    ]);
  return {
    ...Object.fromEntries(methods),
    result: (...args: Parameters<Producer["result"]>) => resultUntilClose(produce, ...args),
    with: (transaction) =>
      lazyProducer(
        (work, onClose) => produce((producer) => work(producer.with(transaction)), onClose),
        onEnqueued,
        headers,
        waking,
        true,
      ),
  };
}

/** Waits for a result. After `close` has stopped the worker, it polls once more and then gives up. */
async function resultUntilClose(
  produce: Host["produce"],
  ...[queue, id, options = {}]: Parameters<Producer["result"]>
): Promise<unknown> {
  const stop = new AbortController();
  const { signal = stop.signal } = options ?? {};
  // Invalid options are passed on unchanged, so that the producer reports them.
  const isValid = isPlain(options) && signal instanceof AbortSignal;
  const given = isValid ? { ...options, signal: AbortSignal.any([signal, stop.signal]) } : options;
  const wait = (producer: Producer): Promise<unknown> =>
    producer.result(queue, id, given).catch(async (error: unknown) => {
      if (!stop.signal.aborted || error !== stop.signal.reason) throw error;
      const state = (await producer.find(queue, id))?.state;
      if (state === "done" || state === "dead") return producer.result(queue, id);
      throw new BrokerError("eddy", "result", `Cannot wait for job ${id}: the jobs were closed`);
    });
  return await produce(wait, () => stop.abort());
}

/** Returns arguments that stay as they are, even if the caller changes its objects while Eddy connects. */
function snapshot(method: string, args: unknown[]): unknown[] {
  const [queue, second, third] = args as [QueueRef, unknown, GroupOptions | undefined];
  const jobOf = (to: QueueRef, job: unknown): unknown =>
    isPlain(job) ? { ...copy(job), body: new EncodedBody(to, job.body) } : job;
  try {
    const options = isPlain(third) ? copy(third) : third;
    if (method === "enqueue") return [queue, new EncodedBody(queue, second), options];
    if (method !== "enqueueMany") return args;
    const last = third?.whenDone;
    const group =
      last && isPlain(third)
        ? { ...options, whenDone: { ...last, job: jobOf(last.queue, last.job) } }
        : options;
    return [queue, (second as unknown[]).map((job) => jobOf(queue, job)), group];
  } catch {
    // The producer says what is wrong with them.
    return args;
  }
}

/** Adds the app's headers to each job among the arguments. Invalid ones stay, for the producer's error. */
export function withHeaders(method: string, args: unknown[], app: AppHeaders): unknown[] {
  const [queue, second, third, value, sending] = args as [
    unknown,
    unknown,
    GroupOptions?,
    unknown?,
    { start?: unknown }?,
  ];
  if (method === "send" ? !sending?.start : !method.startsWith("enqueue")) return args;
  const headers = app.current();
  const add = (job: unknown = {}): unknown => (isRecord(job) ? { ...job, [APP_HEADERS]: headers } : job);
  if (method === "enqueue") return [queue, second, add(third)];
  if (method === "send") return [queue, second, third, value, { ...sending, start: add(sending?.start) }];
  const last = third?.whenDone;
  return [
    queue,
    Array.isArray(second) ? second.map(add) : second,
    last ? { ...third, whenDone: { ...last, job: add(last.job) } } : third,
  ];
}

/** A copy of any other object would lack what it inherits. */
function isPlain(value: unknown): value is Record<string, unknown> {
  return Object.getPrototypeOf(value ?? 0) === Object.prototype;
}

function copy(options: Record<string, unknown>): object {
  const { headers, tags } = options;
  return {
    ...options,
    ...(isPlain(headers) && { headers: { ...headers } }),
    ...(Array.isArray(tags) && { tags: [...tags] }),
  };
}
