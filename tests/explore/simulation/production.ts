/**
 * The producer of a simulated world. It enqueues the plan's jobs over its own link, and repeats an enqueue if
 * the plan says so or the reply was lost.
 *
 * @module
 */

import { type QueueDefinition, queue } from "../../../src/define/queue.ts";
import { Producer } from "../../support/parts.ts";
import { Dice } from "./dice.ts";
import type { SimBody } from "./handlers.ts";
import { SimulatedLink } from "./link.ts";
import { Machine } from "./machine.ts";
import type { QueueModel } from "./model.ts";
import type { JobPlan, QueuePlan } from "./plan.ts";
import { DEDUPE_WINDOW_MS, type World } from "./world.ts";

/** The pause before a job with its own id is enqueued again, until there is a reply. */
const AGAIN_MS = 700;

/** The jobs for an idle queue with rules. */
export const PROBES = ["a", "a", "a", "b", undefined, undefined].map((key) => ({ body: { job: -1 }, key }));

export class Production {
  readonly dice: Dice;
  readonly #world: World;
  readonly #producer: Producer;
  readonly #definitions: readonly QueueDefinition<SimBody>[];
  /** The number of jobs with unique ids so far. */
  #nth = 0;

  constructor(world: World) {
    const { base, plan, door, trace, fail } = world;
    this.#world = world;
    this.dice = new Dice(plan.seed, "production");
    const machine = new Machine(base, "producer", plan.seed, { skewMs: 0, driftPpm: 0, early: 0 });
    const link = new SimulatedLink({
      base,
      plan,
      machine,
      owner: "producer",
      door,
      trace,
      fail,
      late: world.late,
    });
    this.#producer = new Producer({ broker: link, platform: machine, requestTimeoutMs: 1_000 });
    this.#definitions = plan.queues.map((one) =>
      queue<SimBody>(one.name, { dedupeWindow: DEDUPE_WINDOW_MS }),
    );
  }

  /** Enqueues all jobs of the plan at their times. */
  async all(): Promise<void> {
    const { base, plan } = this.#world;
    await Promise.all(
      plan.jobs.map(async (job, index) => {
        await base.sleep(job.atMs);
        const { againAfterMs } = job;
        const again = againAfterMs === undefined ? undefined : this.#later(job, index, againAfterMs);
        await this.#enqueue(job, index);
        await again;
      }),
    );
  }

  /** Enqueues jobs that end at once: one, or several if the queue has rules. */
  async probe(queue: QueuePlan, index: number): Promise<void> {
    const { base, trace } = this.#world;
    trace(() => `a job comes to idle ${queue.name}`);
    const definition = this.#definitions[index] as QueueDefinition<SimBody>;
    if (queue.rules === undefined) await this.#producer.enqueue(definition, { job: -1 });
    else await this.#producer.enqueueMany(definition, PROBES);
    await base.sleep(0);
  }

  /** Returns the result of a job that is done. */
  result(queue: number, id: string): Promise<unknown> {
    return this.#producer.result(this.#definitions[queue] as QueueDefinition<SimBody>, id);
  }

  async #cancel(definition: QueueDefinition<SimBody>, id: string, ms: number): Promise<void> {
    const { base, trace } = this.#world;
    await base.sleep(ms);
    try {
      const state = await this.#producer.cancel(definition, id);
      trace(() => `job ${id} was cancelled while it was ${state}`);
    } catch (error) {
      trace(() => `job ${id} may be cancelled: ${error}`);
    }
  }

  async #later(job: JobPlan, index: number, ms: number): Promise<void> {
    await this.#world.base.sleep(ms);
    await this.#enqueue(job, index);
  }

  async #enqueue(job: JobPlan, index: number): Promise<void> {
    const { base, models, fail, trace, plan } = this.#world;
    const definition = this.#definitions[job.queue] as QueueDefinition<SimBody>;
    const model = models.get((plan.queues[job.queue] as QueuePlan).name) as QueueModel;
    const { priority, delayMs, key, unique, count } = job;
    if (count !== undefined) {
      const jobs = Array.from({ length: count }, () => ({ body: { job: index }, priority, delay: delayMs }));
      await this.#producer.enqueueMany(definition, jobs);
      return;
    }
    const named = unique ? { id: unique.id, unique: unique.until } : job.ownId ? { id: `j${index}` } : {};
    for (;;) {
      if (unique !== undefined) this.#nth += 1;
      const body = { job: index, ...(unique && { nth: this.#nth }) };
      try {
        const options = { priority, delay: delayMs, ...named, ...(key === undefined ? {} : { key }) };
        const { id } = await this.#producer.enqueue(definition, body, options);
        if (!model.knows(id)) fail("notAccepted", `job ${id} was answered as accepted and is not there`);
        if (job.cancelAfterMs !== undefined) await this.#cancel(definition, id, job.cancelAfterMs);
        return;
      } catch (error) {
        trace(() => `job ${index} was not accepted: ${error}`);
        if (!job.ownId && unique === undefined) return;
        await base.sleep(AGAIN_MS);
      }
    }
  }
}
