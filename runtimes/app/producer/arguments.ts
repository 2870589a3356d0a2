/**
 * Keeps a call's arguments as they were at the call, because the producer gets them only once it has
 * connected. Invalid ones stay unchanged, so that the producer reports them.
 *
 * @module
 */
import type { Declared } from "../../../src/define/declared.ts";
import type { GroupOptions, QueueRef } from "../../../src/define/enqueue_options.ts";
import { EncodedBody } from "../../../src/job/enqueue/new_jobs.ts";

/** Returns a changed job, or the changed options of one. */
export type ChangeJob = <Job>(job: Job, queue: QueueRef) => Job;

/** True if an object inherits nothing but methods, so that a copy lacks none of its data. */
export function isPlain(value: unknown): value is Record<string, unknown> {
  let parent: object | null = Object.getPrototypeOf(value ?? 0);
  if (parent === Object.prototype) return true;
  if (Object.prototype.toString.call(value) !== "[object Object]") return false;
  for (; parent !== null && parent !== Object.prototype; parent = Object.getPrototypeOf(parent)) {
    const members = Object.values(Object.getOwnPropertyDescriptors(parent));
    if (members.some((member) => typeof member.value !== "function")) return false;
  }
  return true;
}

/** Copies an object's own fields, and keeps the methods that it inherits. */
function shallowCopy(value: Record<string, unknown>): Record<string, unknown> {
  return Object.setPrototypeOf({ ...value }, Object.getPrototypeOf(value));
}

/** Copies options, with their lists, times and objects, such as `tags`, `delay` and `headers`. */
export function copy<Options>(options: Options): Options {
  if (!isPlain(options)) return options;
  const own = shallowCopy(options);
  for (const name in own) {
    const value = own[name];
    if (typeof value !== "object" || name === "body") continue;
    if (Array.isArray(value)) own[name] = [...value];
    else if (value instanceof Date) own[name] = new Date(value);
    else if (isPlain(value) && name !== "queue") own[name] = shallowCopy(value);
  }
  return own as Options;
}

export function copyJob<Job>(job: Job, queue: QueueRef): Job {
  try {
    return isPlain(job) && "body" in job ? { ...copy(job), body: new EncodedBody(queue, job.body) } : job;
  } catch {
    return job;
  }
}

export function copyRawJob<Job>(job: Job): Job {
  return isPlain(job) && job.body instanceof Uint8Array
    ? { ...copy(job), body: new Uint8Array(job.body) }
    : copy(job);
}

export function changeAll<Job>(jobs: readonly Job[], queue: QueueRef, change: ChangeJob): readonly Job[] {
  return Array.isArray(jobs) ? jobs.map((job) => change(job, queue)) : jobs;
}

/** Copies a group's options. Its `whenDone` job gets the app's definition of its queue. */
export function copyGroup(
  given: GroupOptions | undefined,
  declared: Declared,
  copyLast: ChangeJob,
): GroupOptions | undefined {
  const group = copy(given);
  if (!group?.whenDone) return group;
  const last = withDeclared(group.whenDone, declared);
  return { ...group, whenDone: { ...last, job: copyLast(last.job, last.queue) } };
}

/** Replaces the queue or queues in the field `queue` with the app's own definitions of them. */
export function withDeclared<Options>(options: Options, declared: Declared): Options {
  if (!isPlain(options) || options.queue === undefined) return options;
  const { queue } = options;
  return { ...options, queue: Array.isArray(queue) ? queue.map(declared) : declared(queue) };
}
