/**
 * A producer's methods that connect when they are called.
 *
 * @module
 */
import type { Declared } from "../../../src/define/declared.ts";
import type { QueueName } from "../../../src/define/enqueue_options.ts";
import { BrokerError, EnqueueError, IdTakenError, QueueAbsentError } from "../../../src/errors.ts";
import type { Producer } from "../../../src/producer/producer.ts";
import type { Host } from "../host.ts";
import {
  type ArgumentsOf,
  METHOD_NAMES,
  METHODS,
  type MethodName,
  type ResultOf,
  snapshot,
  withDeclaredQueues,
  withHeaders,
} from "../methods.ts";
import type { AppHeaders } from "../options/headers.ts";
import type { Waking } from "../waking/triggers.ts";
import { isPlain } from "./arguments.ts";

/** The methods that enqueue, find and manage jobs. */
export interface ProducerMethods extends Omit<Producer, "with"> {
  /** Returns methods that enqueue within your own database transaction. */
  with(transaction: object): ProducerMethods;
}

interface App {
  readonly headers: AppHeaders | undefined;
  readonly waking: Waking;
  readonly declared: Declared;
  onEnqueued(queue: QueueName): void;
  /** Throws if this deployment may not change jobs. */
  assertMayChange(): void;
  /** True if the queue is in the app's `queues`, so that its name is no mistake. */
  owns(queue: QueueName): boolean;
}

export function lazyProducer(produce: Host["produce"], app: App, isInTransaction = false): ProducerMethods {
  const { headers, waking, declared } = app;
  const call = async <Name extends MethodName>(name: Name, given: ArgumentsOf<Name>): Promise<unknown> => {
    const { writes, staysInQueue, enqueues, addedReadyJob, ifUnused } = METHODS[name];
    if (writes) app.assertMayChange();
    const named = withDeclaredQueues(name, given, declared);
    const args = snapshot(name, headers ? withHeaders(name, named, headers) : named);
    const queue = args[0] as QueueName;
    let result: ResultOf<Name>;
    try {
      result = await produce((producer) => Reflect.apply(producer[name], producer, args));
    } catch (error) {
      if (error instanceof QueueAbsentError && ifUnused && app.owns(queue)) return ifUnused();
      // The change may have arrived, or a part of it.
      if (writes && [EnqueueError, BrokerError, IdTakenError].some((kind) => error instanceof kind))
        await waking.changed([], { isInTransaction });
      throw error;
    }
    const only = staysInQueue?.(...args) ? queue.name : undefined;
    const isReady = addedReadyJob?.(result, ...args);
    if (writes) await waking.changed(enqueues?.(...args), { queue: only, isInTransaction, isReady });
    if (enqueues) app.onEnqueued(queue);
    return result;
  };
  const methods = METHOD_NAMES.map((name) => [name, (...args: ArgumentsOf<MethodName>) => call(name, args)]);
  return {
    ...Object.fromEntries(methods),
    result: (...args: ArgumentsOf<"result">) =>
      resultUntilClose(produce, ...withDeclaredQueues("result", args, declared)),
    with: (transaction) =>
      lazyProducer(
        (work, onClose) => produce((producer) => work(producer.with(transaction)), onClose),
        app,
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
