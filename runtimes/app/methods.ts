/**
 * The methods of `jobs` that enqueue, find and manage jobs. A method that is added to the class here is also
 * on each partition, on `jobs.for(key)` and on `jobs.with(transaction)`.
 *
 * The app may still have to connect, so each method first copies the objects that it was given. One that
 * reaches more than the jobs that its caller names must refuse or filter for `jobs.for(key)`.
 *
 * @module
 */

import type { BrokerLimits, Enqueued, JobState, LimitedKey, RawBody } from "../../src/broker.ts";
import type {
  EnqueueOptions,
  GroupOptions,
  JobToEnqueue,
  QueueName,
  QueueRef,
} from "../../src/define/enqueue_options.ts";
import { isWorkflow } from "../../src/define/handler_kinds.ts";
import type { PauseKeyOptions } from "../../src/define/job.ts";
import type { KeyLimitOptions } from "../../src/define/limits.ts";
import type { JobResult, Returning } from "../../src/define/result_type.ts";
import type { SignalName } from "../../src/define/wait_options.ts";
import { queueWith } from "../../src/job/broker_kinds.ts";
import { ID, withBody } from "../../src/job/enqueue/new_jobs.ts";
import {
  cancelGroup,
  findGroup,
  type GroupDetails,
  type ListGroupsOptions,
  listGroups,
} from "../../src/job/groups/lookup.ts";
import { limitedKeys, limitKey } from "../../src/job/key_limits.ts";
import type { BulkAction, BulkResult, RunPage } from "../../src/job/list/types.ts";
import { type PausedKey, pausedKeys, pauseKey, resumeKey } from "../../src/job/paused_keys/changes.ts";
import { encodeSignal, type Signalled } from "../../src/job/waits/signal.ts";
import { cancelJob } from "../../src/producer/cancel.ts";
import { deleteJob } from "../../src/producer/delete.ts";
import { type EraseQuery, eraseAll } from "../../src/producer/erase/whole.ts";
import {
  type ClearOptions,
  countJobs,
  type QueueCounts,
  type RedriveOptions,
  type RetryNowOptions,
} from "../../src/producer/queue_control.ts";
import type { Redriven } from "../../src/producer/redrive.ts";
import {
  actOnAll,
  type BulkOptions,
  type ListOptions,
  listPage,
  type RunQuery,
} from "../../src/producer/run_queries.ts";
import { type JobDetails, RESTART, type ResultOptions } from "../../src/producer/single_jobs.ts";
import {
  clearStates,
  endBackoffs,
  type JobPage,
  type PeekQuery,
  pauseFor,
  peekPage,
  redriveQueue,
} from "../../src/producer/whole_queues.ts";
import { validate, validateValue } from "../../src/util/validate.ts";
import type { SavedJournal } from "../../src/workflow/check.ts";
import {
  type ChangedJob,
  pauseRun,
  type RestartOptions,
  restartRun,
  resumeRun,
  runJobNow,
} from "../../src/workflow/control.ts";
import type { RunStatus } from "../../src/workflow/journal/details.ts";
import { encodeMessage, type SendOptions, type SendResult } from "../../src/workflow/send_message.ts";
import { changeAll, copy, copyGroup, copyJob, copyRawJob, withDeclared } from "./producer/arguments.ts";
import { type App, Calls } from "./producer/calls.ts";
import { resultUntilClose } from "./producer/result.ts";

/** The methods that enqueue, find and manage jobs. */
export interface ProducerMethods extends Pick<Methods, keyof Methods> {}

const nothing = (): undefined => undefined;
const unchanged = (): ChangedJob => ({ was: undefined });

export class Methods {
  readonly #app: App;
  readonly #calls: Calls;

  constructor(app: App) {
    this.#app = app;
    this.#calls = new Calls(app);
  }

  /**
   * Returns methods that enqueue within your own database transaction. Their jobs exist if and only if the
   * transaction commits.
   *
   * @example
   * ```ts
   * await sql.begin(async (tx) => {
   *   await tx`insert into users (name) values ('ada')`;
   *   await jobs.with(tx).enqueue(welcomes, { name: "ada" });
   * });
   * ```
   *
   * @throws {NotSupportedError} from those methods, when the broker has no such transactions.
   */
  with(transaction: object): ProducerMethods {
    const produce: App["produce"] = (work, onClose) =>
      this.#app.produce((producer) => work(producer.with(transaction)), onClose);
    return methodsOf({ ...this.#app, produce, isInTransaction: true });
  }

  /**
   * Enqueues one job and returns its id when the job is stored. Concurrent calls share requests.
   *
   * @throws {InvalidBodyError} when the body does not fit the queue's schema or codec.
   * @throws {InvalidOptionError} when an option cannot be used.
   * @throws {NotSupportedError} when the broker cannot do what an option asks for.
   * @throws {TooLargeError} when the body is larger than the broker takes.
   * @throws {IdTakenError} when a job of another key holds the id. Nothing was enqueued.
   * @throws {EnqueueError} when the broker failed, so that the job may or may not be in the queue.
   * @throws {BrokerError} when the queue could not be opened, or the broker refuses this client. Nothing was
   * enqueued.
   */
  async enqueue<Input>(
    queue: QueueRef<Input>,
    body: NoInfer<Input>,
    options: EnqueueOptions = {},
  ): Promise<Enqueued> {
    const to = this.#calls.queue(queue);
    const job = this.#calls.withHeaders(copyJob)(withBody(to, body, options), to);
    const [enqueued] = await this.#calls.write(
      (producer) => producer.enqueueMany(to, [job]),
      ([one]) => ({ jobs: [job], queue: to.name, isReady: !one?.duplicate && !job.delay }),
    );
    this.#app.onEnqueued(to);
    return enqueued as Enqueued;
  }

  /**
   * Enqueues many jobs and returns their ids in order. If one of them cannot be enqueued, nothing is sent.
   * With `whenDone`, another job is enqueued when all of these are done. Each result then has the id of
   * the `group`. If you give the group an `id`, a repeat of the call adds only the missing members.
   *
   * @throws as `jobs.enqueue`. An `EnqueueError` says how many jobs were accepted. An `IdTakenError` has the
   * ids of the refused jobs, and all others are in the queue. But if two keys share an id within the call,
   * nothing is sent.
   */
  async enqueueMany<Input>(
    queue: QueueRef<Input>,
    jobs: readonly JobToEnqueue<NoInfer<Input>>[],
    group?: GroupOptions,
  ): Promise<readonly (Enqueued & { readonly group?: string })[]> {
    const to = this.#calls.queue(queue);
    const keep = this.#calls.withHeaders(copyJob);
    const own = changeAll(jobs, to, keep);
    const ownGroup = copyGroup(group, this.#app.declared, keep);
    const enqueued = await this.#calls.write(
      (producer) => producer.enqueueMany(to, own, ownGroup),
      // If the group is complete at once, its `whenDone` job may be ready in another queue.
      () => ({ jobs: own, queue: group === undefined ? to.name : undefined }),
    );
    this.#app.onEnqueued(to);
    return enqueued;
  }

  /**
   * Enqueues bodies as the exact text or bytes that are given. They are checked as the worker will read them.
   *
   * @param requestId names the call. If it is repeated with the same jobs within a minute, nothing is added,
   * and the result is the same.
   * @throws as `enqueueMany`.
   */
  async enqueueRaw(
    queue: QueueRef,
    jobs: readonly JobToEnqueue<RawBody>[],
    requestId?: string,
  ): Promise<readonly Enqueued[]> {
    const to = this.#calls.queue(queue);
    const own = changeAll(jobs, to, this.#calls.withHeaders(copyRawJob));
    const enqueued = await this.#calls.write(
      (producer) => producer.enqueueRaw(to, own, requestId),
      () => ({ jobs: own, queue: to.name }),
    );
    this.#app.onEnqueued(to);
    return enqueued;
  }

  /**
   * Adds a message to a run's inbox, for `run.receive(name)`. Give it an `id` if the call may be repeated.
   *
   * @example
   * ```ts
   * await jobs.send(orders, "A-1", "payment", { cents: 500 }, { id: event.id, keep: "1 day" });
   * ```
   *
   * @param value any value that a step may return, of up to 64,000 characters. Default `true`.
   * @throws {UnknownJobError} when there is no such run, unless `start` or `keep` is set.
   * @throws {TooLargeError} when the value is too large.
   * @throws {InboxFullError} when the run has too many unread messages.
   * @throws {IdTakenError} when `start` has a key, and a run of another key holds the id.
   */
  async send<Input, Value = unknown>(
    queue: QueueRef<Input>,
    id: string,
    name: SignalName<Value>,
    value?: NoInfer<Value>,
    options?: SendOptions<NoInfer<Input>>,
  ): Promise<SendResult> {
    const to = this.#calls.queue(queue);
    const message = encodeMessage(id, name, value);
    const own = options?.start
      ? { ...copy(options), start: this.#calls.withHeaders(copyJob)(options.start, to) }
      : copy(options);
    return await this.#calls.write(
      (producer) => producer.send(to, id, name, message, own),
      () => ({ queue: to.name }),
    );
  }

  /**
   * Gives a value to `run.waitFor(name)`. The run keeps it if it does not wait yet. Only the first
   * signal of each name counts, so the call is safe to repeat. Returns `"late"` if the wait is already over.
   *
   * @param value any JSON of up to 64,000 characters. Default `true`.
   * @throws {UnknownJobError} when the job is not in the queue.
   * @throws {TooLargeError} when the value is too large.
   */
  async signal<Input, Value = unknown>(
    queue: QueueName | QueueRef<Input>,
    id: string,
    name: SignalName<Value>,
    value?: NoInfer<Value>,
  ): Promise<Signalled> {
    const to = this.#calls.queue(queue);
    const encoded = encodeSignal(id, name, value, isWorkflow(to));
    return await this.#calls.write(
      (producer) => producer.singleJobs.signal(to, id, name, encoded),
      () => ({ queue: to.name }),
    );
  }

  /**
   * Returns the newest job with this id, or undefined if it is not in the queue: it is unknown, cancelled, or
   * done without `keepDone`. Its `state` is `"ready"`, `"delayed"`, `"held"` (running), `"dead"` (failed) or
   * `"done"`.
   *
   * @throws {NotSupportedError} when the broker cannot find single jobs. So do the methods below.
   */
  async find(queue: QueueName, id: string): Promise<JobDetails | undefined> {
    assertId(id, "find");
    return await this.#calls.read(queue, (producer, to) => producer.singleJobs.find(to, id), nothing);
  }

  /** Returns a run's journal as plain JSON, for `replay` of `eddy/testing`. Undefined if it has none. */
  async journal(queue: QueueName, id: string): Promise<SavedJournal | undefined> {
    assertId(id, "journal");
    return await this.#calls.read(queue, (producer, to) => producer.singleJobs.journal(to, id), nothing);
  }

  /**
   * Waits until a job is done and returns what its handler returned. A plain handler needs the option
   * `keepDone`.
   *
   * @throws {JobFailedError} when the job became a dead letter.
   * @throws {JobCancelledError} when it was cancelled or has expired.
   * @throws {ResultLostError} when the job is done, but its result could not be kept.
   * @throws {UnknownJobError} when the job is not there, and its end was not kept.
   * @throws {ResultTimeoutError} when it did not end in time.
   */
  async result<Result>(
    queue: QueueName & Returning<Result>,
    id: string,
    options?: ResultOptions,
  ): Promise<JobResult<Result>> {
    assertId(id, "result");
    const waiting = resultUntilClose(this.#app.produce, this.#calls.queue(queue), id, options);
    return (await waiting) as JobResult<Result>;
  }

  /**
   * Cancels a job, whatever its state. Returns the state that it was in, or undefined if it was not found. If
   * it was `"held"`, a worker has it: its signal is aborted soon, and its result no longer counts.
   *
   * A plain job is deleted, and so is every other unfinished job with its id. A run is asked to end: a worker
   * undoes its steps, and it keeps its record.
   */
  async cancel(queue: QueueName, id: string): Promise<JobState | undefined> {
    assertId(id, "cancel");
    return (await this.#calls.control(queue, "cancel", (target) => cancelJob(target, id), unchanged)).was;
  }

  /**
   * Makes a delayed job or a dead letter ready now. Returns the state that the job was in, or undefined if it
   * was not found. For a run, this ends its sleeps and backoffs.
   *
   * @throws {RunRefusedError} for a failed run that must not go on. See `jobs.resume`.
   */
  async runNow(queue: QueueName, id: string): Promise<JobState | undefined> {
    assertId(id, "runNow");
    return (await this.#calls.control(queue, "runNow", (target) => runJobNow(target, id), unchanged)).was;
  }

  /**
   * Deletes a job or a run in any state, with the children that it waits for, and frees its id. Nothing is
   * undone. Returns false if it was not found.
   */
  async delete(queue: QueueName, id: string): Promise<boolean> {
    assertId(id, "delete");
    return await this.#calls.change(
      queue,
      async (producer, to) => deleteJob(await producer.singleJobs.openFull(to, "delete"), id),
      () => false,
    );
  }

  /**
   * Pauses a run. Its running steps finish, and nothing else begins. Returns the status that it had.
   *
   * @throws {UnknownJobError} when there is no such job. So do the next two methods.
   * @throws {RunRefusedError} when it has ended, or is a plain job.
   */
  async pause(queue: QueueName, id: string): Promise<RunStatus> {
    assertId(id, "pause");
    return await this.#calls.control(queue, "pause", (target) => pauseRun(target, id));
  }

  /**
   * Lets a paused run go on, tries a blocked one again, or reopens the step that a run has failed in. Returns
   * the status that it had.
   *
   * @throws {RunRefusedError} when the run has started something after that failure, such as an undo.
   */
  async resume(queue: QueueName, id: string): Promise<RunStatus> {
    assertId(id, "resume");
    return await this.#calls.control(queue, "resume", (target) => resumeRun(target, id));
  }

  /**
   * Runs a run again that has ended or is blocked: from its beginning, or from one of its calls. The steps from
   * there on get new idempotency keys, and are not undone first. Returns the status that it had.
   *
   * @throws {RunRefusedError} when it has no such call, or when an earlier step was undone.
   */
  async restart(queue: QueueName, id: string, options: RestartOptions = {}): Promise<RunStatus> {
    assertId(id, "restart");
    const own = validate(RESTART, options, `to restart run ${id}`);
    return await this.#calls.control(queue, "restart", (target) => restartRun(target, id, own));
  }

  /**
   * Returns a group, or undefined if it is unknown or has ended.
   *
   * @param queue the queue that its members were enqueued to.
   * @throws {NotSupportedError} when the broker does not store groups. So do the next two methods.
   */
  async group(queue: QueueName, id: string): Promise<GroupDetails | undefined> {
    assertId(id, "group");
    return await this.#calls.read(
      queue,
      async (producer, to) => findGroup(await producer.seen(to), id),
      nothing,
    );
  }

  /** Returns a page of the queue's groups that have not ended, in the order of their ids. */
  async groups(queue: QueueName, page: ListGroupsOptions = {}): Promise<readonly GroupDetails[]> {
    const own = copy(page);
    return await this.#calls.read(
      queue,
      async (producer, to) => listGroups((await producer.existing(to)).queue, own),
      () => [],
    );
  }

  /** Drops a group and its `whenDone` job. Its members go on. Returns false if there is no such group. */
  async cancelGroup(queue: QueueName, id: string): Promise<boolean> {
    assertId(id, "cancelGroup");
    return await this.#calls.change(
      queue,
      async (producer, to) => cancelGroup(await producer.seen(to), id),
      () => false,
    );
  }

  /**
   * Starts no more jobs of this key, for a time or until `resumeKey`. A pause that ends later stays.
   *
   * @throws {NotSupportedError} when the broker has no keys. So do the next two methods.
   * @throws {TooLargeError} when the queue has 1,000 paused keys.
   */
  async pauseKey(queue: QueueName, key: string, options?: PauseKeyOptions): Promise<void> {
    const own = copy(options);
    await this.#calls.changeQueue(queue, (target) => pauseKey(target, key, own));
  }

  /** Ends the pause of a key, if it has one. */
  async resumeKey(queue: QueueName, key: string): Promise<void> {
    await this.#calls.change(
      queue,
      async (producer, to) => void (await resumeKey(await producer.existing(to), key)),
      nothing,
    );
  }

  /** Returns the paused keys, and when their pauses end. */
  async pausedKeys(queue: QueueName): Promise<readonly PausedKey[]> {
    const all = await this.#calls.read(
      queue,
      async (producer, to) => pausedKeys(await producer.existing(to)),
      () => [],
    );
    return this.#calls.ownKeys(all);
  }

  /**
   * Gives a key a limit of its own in place of `limits.perKey`, or removes it with `undefined`. It holds for
   * all workers from their next claim on, and outlasts deploys.
   *
   * @throws {NotSupportedError} when the broker has no keys. So does the next method.
   * @throws {TooLargeError} when 1,000 other keys of the queue have a limit.
   */
  async limitKey(queue: QueueName, key: string, limit: KeyLimitOptions | undefined): Promise<void> {
    const own = copy(limit);
    await this.#calls.changeQueue(queue, (target) => limitKey(target, key, own));
  }

  /** Returns the keys that have a limit of their own, with their limits. */
  async limitedKeys(queue: QueueName): Promise<readonly LimitedKey[]> {
    const all = await this.#calls.read(queue, async (producer, to) => limitedKeys(await producer.whole(to)));
    return this.#calls.ownKeys(all);
  }

  /**
   * Returns a page of runs, newest first. Go on while it has a `cursor`: on Cloudflare Workers, a page can be
   * short before the end.
   *
   * @example
   * ```ts
   * const { runs, cursor } = await jobs.list({ tag: "customer:42", state: "failed" });
   * ```
   */
  async list(options: ListOptions = {}): Promise<RunPage> {
    this.#calls.assertFiltered("list", options);
    const own = copy(withDeclared(this.#app.withOwnQueues(options), this.#app.declared));
    return await this.#app.produce((producer) => listPage(producer.singleJobs.targets, own));
  }

  /**
   * Cancels, pauses, resumes, redrives or restarts all runs that match, as far as their state allows it.
   * `delete` takes the failed ones. If the call is interrupted, repeat it. A restart needs `until`, so that
   * no run is restarted twice.
   *
   * A cancel by key or tag also ends their successors. If work may be left, `isIncomplete` is set.
   *
   * @throws {InvalidOptionError} when the query selects all runs, or has a field that is undefined.
   */
  async bulk(action: BulkAction, query: RunQuery, options: BulkOptions = {}): Promise<BulkResult> {
    this.#calls.assertFiltered("bulk", query);
    const ownQuery = copy(withDeclared(this.#app.withOwnQueues(query, action), this.#app.declared));
    const own = copy(options);
    return await this.#calls.write((producer) =>
      actOnAll(producer.singleJobs.targets, action, ownQuery, own),
    );
  }

  /**
   * Stops a key's work, lets its undos run, and removes all that is stored for it, in every queue. This cannot
   * be undone. If anything may be left, `isIncomplete` is set, and `refused` names what was kept. Repeat the
   * call then.
   */
  async erase(query: EraseQuery, options: BulkOptions = {}): Promise<BulkResult> {
    const [ownQuery, own] = [copy(query), copy(options)];
    this.#calls.assertOwnKey("erase", query?.key);
    return await this.#calls.write(({ singleJobs }) =>
      eraseAll(() => singleJobs.everyTarget(this.#app.queues()), ownQuery, own),
    );
  }

  /** Returns a page of the queue's jobs in one state, in the order in which they would run. */
  async peek<Input>(queue: QueueRef<Input>, query: PeekQuery): Promise<JobPage<Input>> {
    this.#calls.assertFiltered("peek", query);
    const own = copy(query);
    return await this.#calls.read(queue, async (producer, to) => peekPage(await producer.whole(to), to, own));
  }

  /** Ends the backoff of each job and step that waits for a retry. Attempts and limits stay. */
  async retryNow(queue: QueueName, options: RetryNowOptions = {}): Promise<BulkResult> {
    this.#calls.assertFiltered("retryNow", options, "key");
    const own = copy(options);
    return await this.#calls.changeQueue(queue, (target) => endBackoffs(target, own));
  }

  /**
   * Returns the broker's limits for a queue. Opens the queue, unless the broker does that with the first
   * enqueue.
   */
  limits(queue: QueueRef): Promise<BrokerLimits> {
    return this.#calls.read(queue, (producer, to) => producer.limits(to));
  }

  /** Returns how many jobs or runs the queue has in each state. */
  async counts(queue: QueueName): Promise<QueueCounts> {
    this.#calls.assertNoCustomer("counts");
    return await this.#calls.read(queue, async (producer, to) => countJobs(await producer.whole(to)));
  }

  /** Runs dead letters again, and resumes the failed runs that allow it. */
  async redrive(queue: QueueName, options: RedriveOptions = {}): Promise<Redriven> {
    this.#calls.assertNoCustomer("redrive");
    const own = copy(options);
    return await this.#calls.changeQueue(queue, (target) => redriveQueue(target, own));
  }

  /** Deletes the jobs in these states, and returns how many. Runs are not undone. */
  async clear(queue: QueueName, options: ClearOptions): Promise<number> {
    this.#calls.assertNoCustomer("clear");
    const own = copy(options);
    return await this.#calls.changeQueue(queue, (target) => clearStates(target, own));
  }

  /** Lets no worker take the queue's jobs, for a time or until `resumeQueue`. Running jobs finish. */
  async pauseQueue(queue: QueueName, options: Pick<PauseKeyOptions, "for"> = {}): Promise<void> {
    this.#calls.assertNoCustomer("pauseQueue");
    const own = copy(options);
    await this.#calls.changeQueue(queue, (target) => pauseFor(target, own));
  }

  /** Ends a pause of the queue. */
  async resumeQueue(queue: QueueName): Promise<void> {
    this.#calls.assertNoCustomer("resumeQueue");
    await this.#calls.changeQueue(queue, (target) => queueWith(target, "resume").resume());
  }
}

const NAMES = Object.getOwnPropertyNames(Methods.prototype).filter((name) => name !== "constructor");

/** Returns the methods as an object's own functions. None needs `this`, so each can be a callback. */
export function methodsOf(app: App): ProducerMethods {
  const methods = new Methods(app);
  return Object.fromEntries(NAMES.map((name) => [name, Reflect.get(methods, name).bind(methods)])) as never;
}

/** Checks the id as the caller wrote it. An adapter's error would describe the id's stored form instead. */
function assertId(id: string, verb: string): void {
  validateValue("id", ID, id, `for ${verb}`);
}
