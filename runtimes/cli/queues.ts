/**
 * Finds and opens the queues that a command works with.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { type Broker, type BrokerQueue, isQueueName, QUEUE_NAME_HELP } from "../../src/broker.ts";
import { defaultSettings, type QueueDefinition, queue } from "../../src/define/queue.ts";
import type { WorkerDefinition } from "../../src/define/worker.ts";
import { PARTITION_QUEUE } from "../../src/diagnostics.ts";
import { BrokerRefusedError, NotSupportedError, notSupported, QueueAbsentError } from "../../src/errors.ts";
import { didYouMean } from "../../src/util/validate.ts";
import { assertHostKeepsJobs } from "../brokers/local_brokers.ts";
import { connectBroker } from "../brokers/open.ts";
import { type BrokerSpec, chooseBroker, describeBroker, UnusableBroker } from "../brokers/spec.ts";
import type { Context } from "./command.ts";
import { CommandError, UsageError } from "./input/flags.ts";
import type { Io } from "./output/io.ts";
import { printable } from "./output/printable.ts";
import { chosenPartitions, withPartitions } from "./partitions/brokers.ts";
import { PartitionNeeded } from "./partitions/choice.ts";
import { brokerOfWorker, loadWorker, WORKER_FILES } from "./process/load_worker.ts";

/**
 * Calls `use` with the chosen broker and closes it afterwards.
 *
 * @param onWarning receives reasons why the broker could lose jobs, such as a Redis without an append-only
 * file. Ignored by default, because most commands do not enqueue.
 * @throws {UsageError} when `--broker` cannot be used.
 * @throws {PartitionNeeded} when the worker has partitions, and none is chosen.
 */
export async function withBroker<T>(
  context: Context,
  flag: string | undefined,
  use: (broker: Broker, spec: BrokerSpec) => Promise<T>,
  onWarning: (text: string) => void = () => {},
): Promise<T> {
  const partitions = chosenPartitions(context, flag);
  if (partitions !== undefined) {
    if (context.partition === undefined) throw new PartitionNeeded(partitions.names);
    const name = partitions.names[0] as string;
    return await withPartitions(
      context,
      partitions,
      async ({ verify, open }) => {
        await verify(name);
        const { broker, spec } = await open(name);
        return await use(broker, spec);
      },
      (text) => onWarning(text),
    );
  }
  const spec = chosen(flag ?? brokerOfWorker(context), context.env);
  // The flag may name a file for just this command, such as the demo's.
  if (flag === undefined) assertHostKeepsJobs(spec);
  const broker = await connectBroker(spec, context.shell, onWarning);
  try {
    return await use(broker, spec);
  } finally {
    await broker.close();
  }
}

/** @throws {UsageError} if the broker's address has a source for a queue that the worker does not have. */
export function checkSources(spec: BrokerSpec, worker: WorkerDefinition): void {
  if ("sources" in spec) for (const name of Object.keys(spec.sources ?? {})) defineQueue(name, worker);
}

function chosen(flag: string | undefined, env: Context["env"]): BrokerSpec {
  try {
    return chooseBroker(flag, env);
  } catch (error) {
    if (error instanceof UnusableBroker && error.at === "flag") throw new UsageError(error.message);
    throw error;
  }
}

/** The flags that decide which queues are known. */
export interface QueueFlags {
  readonly worker: string | undefined;
  readonly "any-queue": boolean;
}

/** A worker whose queues are known. */
interface KnownWorker {
  readonly definition: WorkerDefinition;
  /** The file in the current folder that defines it. Undefined if `--worker` named a file. */
  readonly found: string | undefined;
}

/**
 * Returns the worker that defines the queues: from `--worker`, else from the current folder. Undefined if
 * there is none, or with `--any-queue`.
 *
 * @throws {UsageError} when both flags are given, or the file does not exist.
 * @throws {CommandError} when the file cannot be loaded.
 */
export async function knownWorker(
  { worker: named, "any-queue": anyQueue }: QueueFlags,
  context: Context,
): Promise<KnownWorker | undefined> {
  if (named !== undefined && anyQueue) {
    throw new UsageError("Use either --any-queue or --worker, not both");
  }
  if (named !== undefined)
    return { definition: (await loadWorker(named, context, "--worker")).definition, found: undefined };
  const found = anyQueue ? undefined : WORKER_FILES.find((file) => existsSync(file));
  if (found === undefined) return undefined;
  try {
    return { definition: (await loadWorker(found, context)).definition, found };
  } catch (error) {
    // This file may have nothing to do with Eddy.
    if (!(error instanceof CommandError)) throw error;
    throw new CommandError(`${error.message}. To ignore this file, pass --any-queue`, { cause: error.cause });
  }
}

/**
 * Returns the definition of a queue: the worker's, or a new one if no worker is known.
 *
 * @param options.codec the codec of a new definition. Default: `"json"`.
 * @param options.found the file in the current folder that defines the worker, for messages.
 * @throws {UsageError} when the worker has no such queue, or the name is malformed.
 */
export function defineQueue(
  name: string | undefined,
  worker: WorkerDefinition | undefined,
  { codec = "json", found }: { readonly codec?: "json" | "text"; readonly found?: string | undefined } = {},
): QueueDefinition {
  if (name === undefined) throw new UsageError("Missing argument: QUEUE");
  const known = worker?.queues.map((one) => one.handler.queue);
  const defined = known?.find((one) => one.name === name);
  if (defined !== undefined) return defined;
  if (known !== undefined) {
    const hint = didYouMean(
      name,
      known.map((one) => one.name),
    );
    const shown = isQueueName(name) ? ` "${name}"` : " of that name";
    throw new UsageError(
      found === undefined
        ? `The worker has no queue${shown}. ${hint}`
        : `${found} has no queue${shown} (pass --any-queue to ignore this file). ${hint}`,
    );
  }
  if (!isQueueName(name)) throw new UsageError(`Invalid QUEUE: expected ${QUEUE_NAME_HELP}`);
  return queue(name, { codec });
}

/**
 * Opens a queue of the broker.
 *
 * @param create true to create a missing queue.
 * @throws {QueueAbsentError} when the queue is missing and the broker can tell.
 */
export async function openQueue(
  broker: Broker,
  definition: QueueDefinition,
  worker: WorkerDefinition | undefined,
  create: boolean,
  leastTimeoutMs = 0,
): Promise<BrokerQueue> {
  const known = worker?.queues.find((one) => one.handler.queue === definition);
  const settings = defaultSettings(definition, known?.options.settings);
  const requestTimeoutMs = Math.max(settings.requestTimeoutMs, leastTimeoutMs);
  const opened = broker.queue(definition.name, { ...settings, requestTimeoutMs, create });
  await opened.open();
  return opened;
}

/** The longest time that a request for the list of queues may take, in milliseconds. */
const LIST_TIMEOUT_MS = 10_000;

/**
 * Returns the names of all queues of the broker.
 *
 * @throws {NotSupportedError} when the broker cannot list them.
 */
export async function listQueues(broker: Broker): Promise<readonly string[]> {
  if (broker.queues === undefined) throw notSupported(broker, "listing queues", "");
  const names = await broker.queues(LIST_TIMEOUT_MS);
  // Something of another program may look like a queue.
  return names.filter((name) => isQueueName(name) && name !== PARTITION_QUEUE);
}

/**
 * Checks that a SQLite file exists, so that a mistyped name does not look like an empty queue.
 *
 * @throws {UsageError} when it does not.
 */
export function assertThere(spec: BrokerSpec): void {
  if (spec.kind === "sqlite" && !existsSync(spec.file)) {
    throw new UsageError(
      `${describeBroker(spec)} does not exist. Enqueue a job first, or pass another file with --broker`,
    );
  }
}

/** Returns the worker's queues, and then the broker's others. */
export async function allQueues(
  broker: Broker,
  worker: WorkerDefinition | undefined,
  io: Pick<Io, "err">,
): Promise<readonly QueueDefinition[]> {
  const own = worker?.queues.map((one) => one.handler.queue) ?? [];
  try {
    const names = await listQueues(broker);
    const others = names.filter((name) => !own.some((one) => one.name === name));
    return [...own, ...others.map((name) => queue(name))];
  } catch (error) {
    const cannotList = error instanceof NotSupportedError || error instanceof BrokerRefusedError;
    if (!cannotList || own.length === 0) throw error;
    io.err(printable(`Only the worker's queues are shown. ${error.message}`));
    return own;
  }
}

/**
 * Throws the error again. For a missing queue, it names the queues that exist.
 *
 * @param isDeclared true if the worker has the queue, so that its name is right.
 */
export async function refuseAbsent(
  error: unknown,
  broker: Broker,
  name: string,
  isDeclared: boolean,
): Promise<never> {
  if (!(error instanceof QueueAbsentError)) throw error;
  if (isDeclared)
    throw new CommandError(`Queue "${name}" is not created yet. The first worker or enqueue creates it`);
  // The list may not be permitted.
  const names = await listQueues(broker).catch(() => []);
  if (names.length === 0) throw error;
  throw new CommandError(`There is no queue "${name}". ${didYouMean(name, names)}`);
}
