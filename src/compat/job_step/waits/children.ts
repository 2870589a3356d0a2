/**
 * Plans the children of `job.invoke`. The verdict that saves the parent's wait enqueues them, so a crash can
 * neither lose nor repeat one.
 *
 * @module
 */
import { type Delivery, type NewJob, PARENT_HEADER } from "../../../broker.ts";
import type { EnqueueOptions, QueueRef } from "../../../define/enqueue_options.ts";
import type { JobHeaders } from "../../../job/enqueue/headers.ts";
import { assertAllFit, mustSupport, toNewJobs, withBody } from "../../../job/enqueue/new_jobs.ts";
import { withHeader } from "../../../job/groups/headers.ts";
import { withEntry } from "../../../job/list/entries.ts";
import type { JobContext } from "../../../job/running/job_context.ts";
import type { SavedWork } from "../../../job/running/saved_work.ts";
import type { SavedChild, SavedWait } from "../../../job/saved_waits.ts";
import { isResult, readAnswer } from "../../../job/waits/answers.ts";
import { hashOf } from "../../../util/hash.ts";
import { invalid } from "../../../util/validate.ts";
import type { StepFollowUps } from "../step_follow_ups.ts";
import type { OpenWaits } from "./open_waits.ts";

export interface ChildrenDeps {
  readonly context: JobContext;
  readonly delivery: Delivery;
  readonly work: SavedWork;
  readonly followUps: StepFollowUps;
  readonly open: OpenWaits;
  readonly headersForNewJob: () => JobHeaders | undefined;
}

interface PlannedChild {
  readonly queue: QueueRef;
  readonly job: NewJob;
  /** See {@linkcode SavedChild.input}. */
  readonly input: string;
}

export class Children {
  readonly #deps: ChildrenDeps;
  /** The inputs of the children of earlier runs, by key. */
  readonly #inputs: ReadonlyMap<string, string>;
  /** The same inputs. */
  readonly #known: ReadonlySet<string>;
  /** The inputs that this run has given to another child than before. */
  readonly #moved = new Set<string>();
  /** The earlier inputs of children that have another one now. */
  readonly #displaced = new Set<string | undefined>();

  constructor(deps: ChildrenDeps) {
    this.#deps = deps;
    const saved = [...deps.work.records, ...deps.open.all];
    this.#inputs = new Map(saved.flatMap(([key, { child }]) => (child ? [[key, child.input] as const] : [])));
    this.#known = new Set(this.#inputs.values());
  }

  /** Checks and encodes a child, except against its schema. */
  plan(name: string, queue: QueueRef, body: unknown, options: EnqueueOptions, purpose: string): PlannedChild {
    const { context, delivery } = this.#deps;
    if (options.id !== undefined)
      throw invalid(
        "id",
        options.id,
        purpose,
        "a child gets a new id, and is enqueued only once. Leave it out",
      );
    const given = [withBody(queue, body, options)];
    const inherited = this.#deps.headersForNewJob();
    const refusals: Error[] = [];
    const target = {
      ...context,
      inherited,
      creator: delivery,
      onRefusal: (error: Error) => refusals.push(error),
    };
    const [job] = toNewJobs(target, queue, given) as [NewJob];
    if (queue.name !== context.queue.name)
      mustSupport(context.broker, "otherQueues", `queue ${queue.name}`, purpose);
    else if (
      context.options.settings.rules?.perKey?.ordered &&
      job.key !== undefined &&
      job.key === delivery.key
    )
      throw invalid(
        "key",
        options.key,
        purpose,
        "the child would wait for its parent's turn to end. Use another key",
      );
    const start = `${name}\n${queue.name}\n`;
    const input = typeof job.body === "string" ? hashOf(start + job.body) : hashOf(start, job.body);
    if (refusals[0] && !this.#known.has(input)) throw refusals[0];
    const child = withHeader(job, PARENT_HEADER, `${context.queue.name}|${delivery.id}`);
    return { queue, input, job: withEntry(queue.name, child) };
  }

  /** Call for each child. Returns true if children of one name have another order than in an earlier run. */
  hasChangedPlaces(key: string, { input }: PlannedChild): boolean {
    const earlier = this.#inputs.get(key);
    if (earlier === input) return false;
    this.#displaced.add(earlier);
    if (earlier !== undefined && this.#known.has(input)) this.#moved.add(input);
    // One input may match by chance, as when each body has today's date.
    return this.#displaced.has(input) || this.#moved.size > 1;
  }

  /** Plans the child's start, unless an earlier run has started it. */
  async start(key: string, wait: SavedWait, { queue, job, input }: PlannedChild): Promise<void> {
    const { open, followUps } = this.#deps;
    const child = open.all.get(key)?.child;
    if (child !== undefined && (!child.restarts || this.#continues(key, wait, child))) return;
    if (queue.schema !== undefined) await assertAllFit(queue, [job]);
    const followUp = { queue: queue.name, job, dedupeWindowMs: queue.dedupeWindowMs };
    followUps.reserve([followUp]);
    open.start(key, wait, { queue: queue.name, id: job.id, input }, followUp);
  }

  /** Goes on with the child of a redriven job, so that its saved steps count. Returns false if it is gone. */
  #continues(key: string, wait: SavedWait, child: SavedChild): boolean {
    const { open } = this.#deps;
    const answers = open.answersOf(child);
    const last = answers.find(isResult) ?? answers.at(-1);
    const reason = last && readAnswer(last).failure?.reason;
    if (reason === undefined) open.set(key, { ...wait, child: { ...child, restarts: undefined } });
    if (reason === "failed") open.start(key, wait, child);
    return reason === undefined || reason === "failed";
  }
}
