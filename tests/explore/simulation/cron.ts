/**
 * A cron of a simulated world. It starts one drain after the other, and checks what they leave behind.
 *
 * @module
 */
import type { LoopWatch } from "./loop_watch.ts";
import type { Machine } from "./machine.ts";
import { DrainMember, type Member } from "./members.ts";
import type { QueueModel } from "./model.ts";
import type { CronPlan } from "./plan.ts";
import type { World } from "./world.ts";

/** A drain may leave this many dead letters beyond `keepDead.most`, or as many as die in one drain. */
const SPARE_DEAD = 50;

export class CronMember implements Member {
  readonly label = "cron";
  readonly #world: World;
  readonly #plan: CronPlan;
  readonly #drains: DrainMember[] = [];
  /** The most jobs of each queue that have died during one drain. */
  readonly #mostDied = new Map<string, number>();
  #isEnding = false;

  constructor(world: World, plan: CronPlan) {
    this.#world = world;
    this.#plan = plan;
  }

  get watches(): readonly LoopWatch[] {
    return this.#drains.flatMap(({ watches }) => watches);
  }

  /** True if no drain runs, and they have deleted all that `keepDead` asks for. */
  get settled(): boolean {
    return this.#drains.every(({ settled }) => settled) && this.#keeping.every(({ excess }) => excess <= 0);
  }

  begin(): void {
    this.#world.base.setTimer(this.#plan.startMs, () => this.#tick());
  }

  died(machine: Machine): void {
    for (const drain of this.#drains) drain.died(machine);
  }

  end(): Promise<void> {
    this.#isEnding = true;
    return Promise.resolve();
  }

  #tick(): void {
    if (this.#isEnding) return;
    const { base, plan } = this.#world;
    const freeze = base.now() < plan.calmMs ? this.#plan.freeze : undefined;
    const diedBefore = this.#keeping.map(({ died }) => died);
    const drain = new DrainMember(
      this.#world,
      { ...this.#plan, startMs: 0, freeze },
      `cron${this.#drains.length}`,
      () => this.#checkUpkeep(diedBefore),
    );
    this.#drains.push(drain);
    drain.begin();
    base.setTimer(this.#plan.everyMs, () => this.#tick());
  }

  #checkUpkeep(diedBefore: readonly number[]): void {
    if (!this.#world.isCalmCron) return;
    for (const [index, { name, died, excess }] of this.#keeping.entries()) {
      const mostDied = Math.max(this.#mostDied.get(name) ?? 0, died - (diedBefore[index] ?? 0));
      this.#mostDied.set(name, mostDied);
      if (excess <= Math.max(SPARE_DEAD, mostDied)) continue;
      this.#world.fail(
        "upkeepBehind",
        `${name} has ${excess} dead letters too many; ${mostDied} die in a drain`,
      );
    }
  }

  /** The queues with `keepDead`: how many of their jobs have died, and how many too many are stored. */
  get #keeping(): { readonly name: string; readonly died: number; readonly excess: number }[] {
    const { plan, models } = this.#world;
    return plan.queues.flatMap(({ name, maxDead }) => {
      if (maxDead === undefined) return [];
      const { tally, deadLetters } = models.get(name) as QueueModel;
      return { name, died: tally.get("dead") ?? 0, excess: deadLetters.length - maxDead };
    });
  }
}
