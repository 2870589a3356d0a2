/**
 * A producer's methods that connect when they are called.
 *
 * @module
 */
import type { GroupOptions, QueueRef } from "../../src/define/enqueue_options.ts";
import { EncodedBody } from "../../src/enqueue/new_jobs.ts";
import { Producer } from "../../src/enqueue/producer.ts";
import type { Host } from "./host.ts";

/** The methods of a {@linkcode Producer}. */
export interface ProducerMethods extends Omit<Producer, "with"> {
  /** Returns methods that enqueue within your own database transaction. */
  with(transaction: object): ProducerMethods;
}

export function lazyProducer(
  produce: Host["produce"],
  onEnqueued: (queue: QueueRef) => void,
): ProducerMethods {
  const methods = Object.getOwnPropertyNames(Producer.prototype)
    .filter((name) => name !== "constructor")
    .map((name) => [
      name,
      async (...given: unknown[]) => {
        const args = snapshot(name, given);
        const call = (producer: Producer) => Reflect.get(producer, name).apply(producer, args);
        const result = await produce(call, name.startsWith("enqueue"));
        if (name === "enqueue" || name === "enqueueMany") onEnqueued(args[0] as QueueRef);
        return result;
      },
    ]);
  return {
    ...Object.fromEntries(methods),
    with: (transaction) =>
      lazyProducer(
        (work, isEnqueue) => produce((producer) => work(producer.with(transaction)), isEnqueue),
        onEnqueued,
      ),
  };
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

/** A copy of any other object would lack what it inherits. */
function isPlain(value: unknown): value is Record<string, unknown> {
  return Object.getPrototypeOf(value ?? 0) === Object.prototype;
}

function copy(options: Record<string, unknown>): object {
  return isPlain(options.headers) ? { ...options, headers: { ...options.headers } } : { ...options };
}
