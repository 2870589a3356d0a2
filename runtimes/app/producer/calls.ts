/**
 * Carries the calls of an app's methods to its producer, and reports their changes.
 *
 * @module
 */
import type { Declared } from "../../../src/define/declared.ts";
import type { EnqueueOptions, QueueName } from "../../../src/define/enqueue_options.ts";
import {
  BrokerError,
  EnqueueError,
  IdTakenError,
  InvalidOptionError,
  QueueAbsentError,
} from "../../../src/errors.ts";
import type { ControlTarget, FullTarget } from "../../../src/job/control_target.ts";
import { forCustomer } from "../../../src/job/customers.ts";
import { APP_HEADERS } from "../../../src/job/enqueue/headers.ts";
import type { BulkAction } from "../../../src/job/list/types.ts";
import type { Producer } from "../../../src/producer/producer.ts";
import type { RunQuery } from "../../../src/producer/run_queries.ts";
import { isRecord } from "../../../src/util/validate.ts";
import type { Host, NewWork } from "../host.ts";
import type { AppHeaders } from "../options/headers.ts";
import type { Waking } from "../waking/triggers.ts";
import type { ChangeJob } from "./arguments.ts";

/** The parts of an app that its methods use. */
export interface App {
  /** Connects if necessary, and then runs the work. */
  readonly produce: Host["produce"];
  readonly headers: AppHeaders | undefined;
  readonly changed: Waking["changed"];
  readonly declared: Declared;
  onEnqueued(queue: QueueName): void;
  /** Throws if this deployment may not change jobs. */
  assertMayChange(): void;
  /** True if the queue is in the app's `queues`, so that its name is no mistake. */
  owns(queue: QueueName): boolean;
  /** Returns the queues that the app has handlers for. */
  queues(): readonly QueueName[];
  /** Gives the app's queues to a query that names none. */
  withOwnQueues<Query extends RunQuery>(query: Query, action?: BulkAction): Query;
  /** The key of `jobs.for(key)`. */
  readonly customer?: string | undefined;
  /** True for the methods of `jobs.with(transaction)`. */
  readonly isInTransaction?: boolean;
}

/** The work that a change has left for a drain. */
interface LeftWork extends Pick<NewWork, "queue" | "isReady"> {
  /** The jobs that it has enqueued. */
  readonly jobs?: readonly EnqueueOptions[];
}

/** Gets the app's definition of the queue that the caller has named. */
type QueueWork<Queue, Result> = (producer: Producer, queue: Queue) => Promise<Result>;

export class Calls {
  readonly #app: App;

  constructor(app: App) {
    this.#app = app;
  }

  /** Returns the app's definition of a queue, as the caller's customer sees it. */
  queue<Queue>(given: Queue): Queue {
    return this.#app.declared(forCustomer(given, this.#app.customer));
  }

  /** @param ifUnused returns the result for a queue of the app that the broker does not have yet. */
  async read<Queue extends QueueName, Result>(
    given: Queue,
    work: QueueWork<Queue, Result>,
    ifUnused?: () => NoInfer<Result>,
  ): Promise<Result> {
    const queue = this.queue(given);
    const reading = this.#app.produce((producer) => work(producer, queue));
    return await this.#unlessUnused(queue, reading, ifUnused);
  }

  /** Like `read`, for work after which any queue may have a job to run. */
  async change<Result>(
    given: QueueName,
    work: QueueWork<QueueName, Result>,
    ifUnused?: () => NoInfer<Result>,
  ): Promise<Result> {
    const queue = this.queue(given);
    const changing = this.write((producer) => work(producer, queue));
    return await this.#unlessUnused(queue, changing, ifUnused);
  }

  /** Changes one job or run. `verb` names the call in errors. */
  control<Result>(
    queue: QueueName,
    verb: string,
    act: (target: FullTarget) => Promise<Result>,
    ifUnused?: () => NoInfer<Result>,
  ): Promise<Result> {
    return this.change(queue, (producer, to) => producer.singleJobs.control(to, verb, act), ifUnused);
  }

  /** Changes a queue or its keys. The queue is created if necessary. */
  changeQueue<Result>(queue: QueueName, act: (target: ControlTarget) => Promise<Result>): Promise<Result> {
    return this.change(queue, async (producer, to) => act(await producer.whole(to)));
  }

  /**
   * Makes a change, and then asks for a drain.
   *
   * @param left says what the drain will find. Default: any queue may have work now.
   */
  async write<Result>(
    work: (producer: Producer) => Promise<Result>,
    left?: (result: Result) => LeftWork,
  ): Promise<Result> {
    const { isInTransaction = false } = this.#app;
    this.#app.assertMayChange();
    let result: Result;
    try {
      result = await this.#app.produce(work);
    } catch (error) {
      if (mayHaveChanged(error)) await this.#app.changed([], { isInTransaction });
      throw error;
    }
    const { jobs, queue, isReady } = left?.(result) ?? {};
    await this.#app.changed(jobs, { queue, isInTransaction, isReady });
    return result;
  }

  /** Returns a function that adds the app's headers to each job of one call, and then copies that job. */
  withHeaders(copyJob: ChangeJob): ChangeJob {
    const app = this.#app.headers;
    if (app === undefined) return copyJob;
    let headers: object | undefined;
    return (job, queue) => {
      headers ??= app.current();
      return copyJob(isRecord(job) ? { ...job, [APP_HEADERS]: headers } : job, queue);
    };
  }

  /** Refuses a method for a whole queue in `jobs.for(key)`. */
  assertNoCustomer(method: string): void {
    if (this.#app.customer === undefined) return;
    throw new InvalidOptionError(
      `jobs.for(key).${method} would cover other customers too. Use the filter key, or loop over jobs.partitions`,
    );
  }

  /** Refuses a query in `jobs.for(key)` that has neither a key nor a tag. */
  assertFiltered(method: string, query: unknown, filters = "key or tag"): void {
    const { key, tag }: RunQuery = Object(query);
    if (this.#app.customer === undefined || key !== undefined || tag !== undefined) return;
    throw new InvalidOptionError(
      `jobs.for(key) does not select one customer's runs, so ${method} would cover other customers too. Add the filter ${filters}, or loop over jobs.partitions`,
    );
  }

  /** Refuses another customer's key in `jobs.for(key)`, whose jobs may be in another partition. */
  assertOwnKey(method: string, key: unknown): void {
    if (this.#app.customer === undefined || key === this.#app.customer) return;
    throw new InvalidOptionError(`jobs.for(key).${method} takes only that key. Pass the same key to both`);
  }

  /** Leaves out the keys of other customers in `jobs.for(key)`. */
  ownKeys<Entry extends { readonly key: string }>(all: readonly Entry[]): readonly Entry[] {
    const { customer } = this.#app;
    return customer === undefined ? all : all.filter(({ key }) => key === customer);
  }

  async #unlessUnused<Result>(
    queue: QueueName,
    call: Promise<Result>,
    ifUnused?: () => Result,
  ): Promise<Result> {
    try {
      return await call;
    } catch (error) {
      if (error instanceof QueueAbsentError && ifUnused && this.#app.owns(queue)) return ifUnused();
      throw error;
    }
  }
}

/** True if the broker may have stored the change, or a part of it, despite this error. */
function mayHaveChanged(error: unknown): boolean {
  if (error instanceof QueueAbsentError) return false;
  return error instanceof EnqueueError || error instanceof BrokerError || error instanceof IdTakenError;
}
