/**
 * Says how an app offers each method of the producer. A new method does not compile until it is listed here.
 *
 * @module
 */

import type { Declared } from "../../src/define/declared.ts";
import type { EnqueueOptions } from "../../src/define/enqueue_options.ts";
import { isWorkflow } from "../../src/define/handler_kinds.ts";
import { APP_HEADERS } from "../../src/job/enqueue/headers.ts";
import { EncodedBody } from "../../src/job/enqueue/new_jobs.ts";
import { encodeSignal } from "../../src/job/waits/signal.ts";
import type { Producer } from "../../src/producer/producer.ts";
import { isRecord } from "../../src/util/validate.ts";
import { encodeMessage } from "../../src/workflow/send_message.ts";
import type { AppHeaders } from "./options/headers.ts";
import {
  type ChangeJob,
  changeAll,
  changeWhenDone,
  copy,
  copyJob,
  copyRawJob,
  isPlain,
} from "./producer/arguments.ts";

export type MethodName = Exclude<keyof Producer, "with">;
export type ArgumentsOf<Name extends MethodName> = Parameters<Producer[Name]>;
export type ResultOf<Name extends MethodName> = Awaited<ReturnType<Producer[Name]>>;

export interface Method<Name extends MethodName> {
  /** True if it may leave work for a drain. */
  readonly writes: boolean;
  /** True if that work can only be in the queue that the call names. Default false. */
  readonly staysInQueue?: (...args: ArgumentsOf<Name>) => boolean;
  /**
   * The data that the method reaches. It decides how `jobs.for(key)` offers it:
   * - `named`: only what the caller names. Its first argument is the queue.
   * - `matches`: all that match its query, so it needs a filter.
   * - `keys`: a list of keys, of which it returns only its own.
   * - `queue`: the whole queue, so it is refused.
   * - `groups`: all groups of the queue. They have no key, so it returns them all.
   */
  readonly covers: "named" | "matches" | "keys" | "queue" | "groups";
  /** Returns arguments that the caller cannot change. Default: copies each one after the first as options. */
  readonly copy?: (...args: ArgumentsOf<Name>) => ArgumentsOf<Name>;
  /** Returns the arguments with a change to each job that the call may create. */
  readonly eachJob?: (change: ChangeJob, ...args: ArgumentsOf<Name>) => ArgumentsOf<Name>;
  /** Returns the arguments with the app's definition for each queue. Default: for the first argument. */
  readonly eachQueue?: (declared: Declared, ...args: ArgumentsOf<Name>) => ArgumentsOf<Name>;
  /** Returns the options of the jobs that it enqueues. */
  readonly enqueues?: (...args: ArgumentsOf<Name>) => readonly (EnqueueOptions | undefined)[];
  /** True if the call has added exactly one job, without a delay. Default false. */
  readonly addedReadyJob?: (result: ResultOf<Name>, ...args: ArgumentsOf<Name>) => boolean;
  /** Returns the result for a queue of the app that the broker does not have yet. */
  readonly ifUnused?: () => ResultOf<Name>;
}

const READS = { writes: false, covers: "named" } as const;
const WRITES = { writes: true, covers: "named" } as const;
const WRITES_IN_QUEUE = { ...WRITES, staysInQueue: (): boolean => true } as const;
const nothing = (): undefined => undefined;

export const METHODS: { readonly [Name in MethodName]: Method<Name> } = {
  enqueue: {
    ...WRITES_IN_QUEUE,
    copy: (queue, body, options) => [queue, new EncodedBody(queue, body), copy(options)],
    eachJob: (change, queue, body, options) => [queue, body, change(options, queue)],
    enqueues: (_, __, options) => [options],
    addedReadyJob: ({ duplicate }, _, __, options) => !duplicate && !options?.delay,
  },
  enqueueMany: {
    ...WRITES,
    // A group may be complete at once.
    staysInQueue: (_, __, group) => group === undefined,
    copy: (queue, jobs, group) => [
      queue,
      changeAll(jobs, queue, copyJob),
      changeWhenDone(copy(group), copyJob),
    ],
    eachJob: (change, queue, jobs, group) => [
      queue,
      changeAll(jobs, queue, change),
      changeWhenDone(group, change),
    ],
    eachQueue: (declared, queue, jobs, group) => [
      declared(queue),
      jobs,
      group?.whenDone ? { ...group, whenDone: withDeclared(group.whenDone, declared) } : group,
    ],
    enqueues: (_, jobs) => jobs,
  },
  enqueueRaw: {
    ...WRITES_IN_QUEUE,
    copy: (queue, jobs, requestId) => [queue, changeAll(jobs, queue, copyRawJob), requestId],
    eachJob: (change, queue, jobs, requestId) => [queue, changeAll(jobs, queue, change), requestId],
    enqueues: (_, jobs) => jobs,
  },
  send: {
    ...WRITES_IN_QUEUE,
    copy: (queue, id, name, value, options) =>
      changeStart(copyJob, queue, id, name, encodeMessage(id, name, value), copy(options)),
    eachJob: changeStart,
  },
  signal: {
    ...WRITES_IN_QUEUE,
    copy: (queue, id, name, value) => [queue, id, name, encodeSignal(id, name, value, isWorkflow(queue))],
  },

  find: { ...READS, ifUnused: nothing },
  journal: { ...READS, ifUnused: nothing },
  result: READS,
  cancel: { ...WRITES, ifUnused: nothing },
  runNow: { ...WRITES, ifUnused: nothing },
  delete: { ...WRITES, ifUnused: () => false },
  pause: WRITES,
  resume: WRITES,
  restart: WRITES,

  group: { ...READS, ifUnused: nothing },
  groups: { writes: false, covers: "groups", ifUnused: () => [] },
  cancelGroup: { ...WRITES, ifUnused: () => false },

  pauseKey: WRITES,
  resumeKey: { ...WRITES, ifUnused: nothing },
  limitKey: WRITES,
  pausedKeys: { writes: false, covers: "keys", ifUnused: () => [] },
  limitedKeys: { writes: false, covers: "keys" },

  list: {
    writes: false,
    covers: "matches",
    copy: (query) => [copy(query)],
    eachQueue: (declared, query) => [withDeclared(query, declared)],
  },
  peek: { writes: false, covers: "matches" },
  bulk: {
    writes: true,
    covers: "matches",
    eachQueue: (declared, action, query, options) => [action, withDeclared(query, declared), options],
  },

  limits: READS,
  counts: { writes: false, covers: "queue" },
  redrive: { writes: true, covers: "queue" },
  retryNow: { writes: true, covers: "matches" },
  clear: { writes: true, covers: "queue" },
  pauseQueue: { writes: true, covers: "queue" },
  resumeQueue: { writes: true, covers: "queue" },
};

export const METHOD_NAMES = Object.keys(METHODS) as readonly MethodName[];

function changeStart(change: ChangeJob, ...args: ArgumentsOf<"send">): ArgumentsOf<"send"> {
  const [queue, id, name, value, options] = args;
  return options?.start
    ? [queue, id, name, value, { ...options, start: change(options.start, queue) }]
    : args;
}

/** Returns arguments that stay as they are, even if the caller changes its objects while Eddy connects. */
export function snapshot<Name extends MethodName>(name: Name, args: ArgumentsOf<Name>): ArgumentsOf<Name> {
  try {
    return METHODS[name].copy?.(...args) ?? ([args[0], ...args.slice(1).map(copy)] as ArgumentsOf<Name>);
  } catch {
    // The producer says what is wrong with them.
    return args;
  }
}

/** Replaces each bare name among the arguments by the app's definition. */
export function withDeclaredQueues<Name extends MethodName>(
  name: Name,
  args: ArgumentsOf<Name>,
  declared: Declared,
): ArgumentsOf<Name> {
  return (
    METHODS[name].eachQueue?.(declared, ...args) ??
    ([declared(args[0]), ...args.slice(1)] as ArgumentsOf<Name>)
  );
}

/** Does the same for the field `queue`, which holds one queue or a list. */
export function withDeclared<Options>(options: Options, declared: Declared): Options {
  if (!isPlain(options) || options.queue === undefined) return options;
  const { queue } = options;
  return { ...options, queue: Array.isArray(queue) ? queue.map(declared) : declared(queue) };
}

/** Adds the app's headers to each job among the arguments. */
export function withHeaders<Name extends MethodName>(
  name: Name,
  args: ArgumentsOf<Name>,
  app: AppHeaders,
): ArgumentsOf<Name> {
  let headers: object | undefined;
  const add = <Job>(job: Job = {} as Job): Job => {
    headers ??= app.current();
    return isRecord(job) ? { ...job, [APP_HEADERS]: headers } : job;
  };
  return METHODS[name].eachJob?.(add, ...args) ?? args;
}
