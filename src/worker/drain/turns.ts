/**
 * Lets queues take turns if one budget is too small for all of them.
 *
 * A drain then begins with a few queues, and opens one more whenever its budget has room. At its end it notes
 * in the memo of the worker's first queue which queues the next drain begins with. The others follow the last
 * of these, in the worker's order.
 *
 * @module
 */
import type { BrokerQueue } from "../../broker.ts";
import type { WorkerQueue } from "../../define/worker.ts";
import { isAccountLimit } from "../../errors.ts";
import { queueOrderIn, withQueueOrder } from "../../loop/budget/memo.ts";
import { NEVER } from "../../loop/times.ts";
import type { BudgetView, QueueView } from "../../loop/views.ts";
import { asError, brokerBackoffMs, withDeadline } from "../../util/async.ts";
import { openQueue, type WorkerLoopDeps } from "../queue_setup.ts";
import type { WorkerLoop } from "../worker_loop.ts";

/** A drain begins with one queue for each ten requests of its budget. */
export const REQUESTS_PER_QUEUE = 10;
/** The requests to expect for storing a queue's changed schedules, or for enqueuing their jobs. */
const SCHEDULE_REQUESTS = 4;
/** The most queues that a memo names. */
const MAX_NOTED = 10;

type RotationDeps = WorkerLoopDeps &
  Required<Pick<WorkerLoopDeps, "retryOpening">> & { readonly budget: BudgetView };

export class Rotation {
  readonly #deps: RotationDeps;
  readonly #loop: WorkerLoop;
  readonly #unopened: WorkerQueue[];
  /** The queue whose memo has the rotation. */
  #keeper: BrokerQueue | undefined;
  isOpening = false;
  /** The queues that could not be opened. The others go on, and a lasting drain tries these again. */
  readonly #failed = new Map<
    WorkerQueue,
    { readonly error: unknown; readonly tries: number; readonly retryAt: number }
  >();

  /** @param unopened The queues to open. They are removed from this list, and the caller may add more. */
  constructor(deps: RotationDeps, loop: WorkerLoop, unopened: WorkerQueue[]) {
    this.#unopened = unopened;
    this.#deps = deps;
    this.#loop = loop;
  }

  /**
   * Opens all queues or, if the budget is too small for that, the next in the rotation. Returns how many more
   * requests that can take in another drain.
   *
   * @param spent the requests that were used before this drain.
   */
  async openFirst(maxJobs: number, spent: number): Promise<number> {
    const { queues, broker, platform, budget } = this.#deps;
    const count = Math.max(
      1,
      Math.min(maxJobs, Math.floor((budget.requests.plannedLimit - spent) / REQUESTS_PER_QUEUE)),
    );
    // Without a memo, only chance can put the queue first whose job needs all requests.
    const isInOrder = budget.hasMemo || budget.requests.plannedLimit === NEVER;
    if (count >= this.#unopened.length && isInOrder) {
      await this.#open(this.#unopened.splice(0));
      return 0;
    }
    let rotation: number[] | undefined;
    if (budget.hasMemo) {
      this.#keeper = await this.#deps
        .retryOpening(() => openQueue(this.#deps, queues[0] as WorkerQueue))
        .catch((error) => (isAccountLimit(error) ? undefined : Promise.reject(error)));
      if (this.#keeper) rotation = queueOrderIn(this.#keeper.memo) ?? [0];
      budget.requests.putAside(broker.requests > 0 ? 1 : 0);
    }
    rotation ??= [Math.floor(platform.random() * queues.length)];
    const noted = rotation.map((index) => queues[index % queues.length]);
    const order = [...noted, ...queues.slice(queues.indexOf(noted.at(-1) as WorkerQueue)), ...queues];
    this.#unopened.sort((a, b) => order.indexOf(a) - order.indexOf(b));
    const first = this.#unopened.splice(0, count);
    await this.#open(first);
    // In other drains the keeper is opened besides these queues. A budget has to be enough for every drain.
    return first.includes(queues[0] as WorkerQueue) ? budget.requests.setAside : 0;
  }

  /** The error of the first queue that could not be opened. */
  get failure(): unknown {
    return this.#failed.values().next().value?.error;
  }

  get #next(): WorkerQueue | undefined {
    if (this.#unopened.length > 0 || this.#failed.size === 0) return this.#unopened[0];
    const { budget, platform } = this.#deps;
    // Without other work the drain ends, and its host starts the next one.
    if (budget.kind === "bounded" || !this.#loop.state.hasWork) return undefined;
    return [...this.#failed].find(([, { retryAt }]) => retryAt <= platform.now())?.[0];
  }

  /** True if another queue can be opened now. */
  get hasRoom(): boolean {
    const next = this.#next;
    return (
      next !== undefined && !this.isOpening && this.#deps.budget.hasRoomForQueue(this.#requestsToOpen(next))
    );
  }

  /** Opens the next queue, and lets the loop claim from it. Never rejects. */
  async openNext(): Promise<void> {
    const { budget } = this.#deps;
    const next = this.#unopened.shift() ?? (this.#next as WorkerQueue);
    const requests = this.#requestsToOpen(next);
    this.isOpening = true;
    try {
      await budget.requests.withSetAside(requests, () => this.#open([next]));
    } catch (error) {
      if (this.#loop.state.phase === "running") this.#openingFailed(next, error);
    }
    this.isOpening = false;
    this.#loop.poll([next.handler.queue.name]);
  }

  async #open(queues: readonly WorkerQueue[]): Promise<void> {
    const leftOut = await this.#loop.open(queues, this.#keeper);
    for (const queue of queues) {
      if (leftOut.has(queue)) this.#openingFailed(queue, leftOut.get(queue));
      else this.#failed.delete(queue);
    }
  }

  #openingFailed(queue: WorkerQueue, error: unknown): void {
    const { budget, platform, events } = this.#deps;
    const tries = (this.#failed.get(queue)?.tries ?? 0) + 1;
    const retryInMs = brokerBackoffMs(tries, platform.random());
    this.#failed.set(queue, { error, tries, retryAt: platform.now() + retryInMs });
    // A bounded drain soon throws the error, but that of a limit does not name its queue.
    if (budget.kind === "lasting" || isAccountLimit(error))
      events.emit({
        type: "brokerError",
        queue: queue.handler.queue.name,
        verb: "open",
        error: asError(error),
        retryInMs,
      });
  }

  #requestsToOpen({ handler }: WorkerQueue): number {
    const { budget, schedules } = this.#deps;
    if (!budget.isRemote) return 0;
    return 1 + (schedules?.queues.includes(handler.queue.name) ? SCHEDULE_REQUESTS : 0);
  }

  /** Notes where the next drain begins. Call when the loop has stopped. Never rejects. */
  async passOn(): Promise<void> {
    const { queues, broker, platform, budget } = this.#deps;
    const keeper = this.#keeper;
    const opened = this.#loop.state.queues;
    budget.requests.freeSetAside();
    const isAllEmpty = this.#unopened.length === 0 && opened.every((one) => one.stoppedTaking === "empty");
    if (keeper?.exchange === undefined || isAllEmpty || !budget.requests.has(budget.isRemote ? 1 : 0)) return;
    const state = opened.find(({ name }) => name === keeper.name);
    const memo = (state && budget.nextMemo(state)) ?? keeper.memo ?? "";
    const remember = withQueueOrder(memo, this.#nextRotation());
    const { requestTimeoutMs } = (queues[0] as WorkerQueue).options.settings;
    const withinMs = Math.min(requestTimeoutMs, budget.time.leftMs);
    if (withinMs <= 0) return;
    try {
      await withDeadline(
        platform,
        withinMs,
        broker.name,
        "exchange",
        keeper.exchange({ settle: [], renew: [], remember }),
      );
    } catch {
      // The same queues go first once more.
    }
  }

  /**
   * Returns the indexes of the queues that were not served, then of those that were not opened. No queue
   * goes first twice in a row.
   */
  #nextRotation(): number[] {
    const names = this.#deps.queues.map(({ handler }) => handler.queue.name);
    const [first, ...others] = this.#loop.state.queues;
    const missed = others.filter((queue) => !this.#wasServed(queue));
    const line = [...missed, ...this.#unopened.map(({ handler }) => handler.queue)];
    if (first && line.length === 0) return [(names.indexOf(first.name) + 1) % names.length];
    return line.slice(0, MAX_NOTED).map(({ name }) => names.indexOf(name));
  }

  #wasServed(queue: QueueView): boolean {
    if (queue.upkeep?.isCutShort) return false;
    const { startedJobs, needsWholeBudget } = this.#deps.budget.costsOf(queue);
    return startedJobs === 0 ? queue.wasEmpty : !needsWholeBudget;
  }
}
