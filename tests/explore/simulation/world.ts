/**
 * Runs one world: workers, drains and a producer on their own machines, one broker, and the plan's faults.
 * After the faults comes the calm, in which everything must end.
 *
 * @module
 */
import { MemoryBroker } from "../../../adapters/memory.ts";
import { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import type { Broker, QueueRules } from "../../../src/broker.ts";
import type { Job } from "../../../src/define/job.ts";
import { CronMember } from "./cron.ts";
import { Door, type Tamper } from "./door.ts";
import { checkFollowUps, checkResults, checkSuccesses } from "./end_checks.ts";
import { fitsOneDrain } from "./fitting.ts";
import { FIRST_WORKLOAD_SEED } from "./generate_workloads.ts";
import { type HandlerWorld, nameOf, type SimBody } from "./handlers.ts";
import type { LoopFault } from "./loop_fault.ts";
import type { LoopWatch } from "./loop_watch.ts";
import type { Machine } from "./machine.ts";
import { DrainMember, type Member, WorkerMember } from "./members.ts";
import { QueueModel } from "./model.ts";
import { bodyOf, type JobView } from "./model_views.ts";
import type { Behaviour, JobPlan, Plan, QueuePlan, TendingPlan } from "./plan.ts";
import { PROBES, Production } from "./production.ts";
import { type Promised, Violation } from "./violation.ts";

/** Ids chosen by callers are taken for longer than any world lasts, in milliseconds. */
export const DEDUPE_WINDOW_MS = 86_400_000;
/** How long a world may wait for jobs after the probe, in milliseconds. */
const MAX_IDLE_MS = 3_000;
/** A failed request may take a timeout, and is followed by a pause. */
const MAX_PAUSE_MS = 10_000 + 10_000;
/** A cron may need this many drains after the last job has come. */
const MAX_CRON_DRAINS = 250;

export interface PlayOptions {
  /** Receives each event as a line. */
  readonly trace?: ((line: string) => void) | undefined;
  readonly tamper?: Tamper | undefined;
  /** Returns the rules that a faulty broker keeps instead of the given ones. */
  readonly keptRules?: ((rules: QueueRules) => QueueRules) | undefined;
  readonly loopFault?: LoopFault | undefined;
  /** Creates the broker on this clock. Default: the memory broker. */
  readonly engine?: ((base: SimulatedPlatform) => Broker) | undefined;
}

/** The result of a world. */
export interface Played {
  readonly violation: Violation | undefined;
  /** Its simulated time. */
  readonly ms: number;
  readonly jobs: number;
  readonly starts: number;
  /** The starts that the end of a budget interrupted. */
  readonly cutShort: number;
  readonly requests: number;
  /** How often each event happened at the broker. */
  readonly tally: Readonly<Record<string, number>>;
}

export class World implements HandlerWorld {
  readonly base = new SimulatedPlatform();
  readonly plan: Plan;
  readonly door: Door;
  readonly models = new Map<string, QueueModel>();
  readonly calm: Promise<void>;
  readonly members: Member[];
  /** Messages in flight that a fault has delayed. They may arrive after the faults have ended. */
  readonly late = { count: 0 };
  /** True if the world has no faults, so that stricter promises apply. */
  readonly isCalm: boolean;
  /** True if the world has a cron and no faults. Drains may interrupt jobs, but that costs no attempt. */
  readonly isCalmCron: boolean;
  readonly loopFault: LoopFault;
  readonly #trace: ((line: string) => void) | undefined;
  readonly #starts = new Map<string, number>();
  /** Since when all workers of a queue sleep although a job could run, and how many came before. */
  readonly #asleep = new Map<QueuePlan, { readonly since: number; readonly deliveries: number }>();
  readonly #failed: Promise<never>;
  #reject!: (violation: Violation) => void;
  #violation: Violation | undefined;

  constructor(plan: Plan, options: PlayOptions) {
    const { base } = this;
    const engine =
      options.engine?.(base) ?? new MemoryBroker({ now: () => base.now(), wallNow: () => base.wallNow() });
    this.plan = plan;
    this.#trace = options.trace;
    this.isCalm = plan.calmMs === 0 && plan.drains.length === 0 && plan.cron === undefined;
    this.isCalmCron = plan.calmMs === 0 && plan.cron !== undefined;
    this.loopFault = options.loopFault ?? {};
    this.#failed = new Promise((_, reject) => {
      this.#reject = reject;
    });
    this.#failed.catch(() => {});
    for (const queue of this.plan.queues) {
      const { name, leaseMs, rules, maxDead = Number.POSITIVE_INFINITY } = queue;
      const model = new QueueModel(name, leaseMs, DEDUPE_WINDOW_MS, this.fail, this.models, rules);
      model.mayDelete = () => model.deadLetters.length > maxDead;
      this.models.set(name, model);
    }
    this.door = new Door(engine, base, this.models, options.tamper, options.keptRules);
    this.calm = base.sleep(plan.calmMs);
    this.members = [
      ...plan.workers.map((one, index) => new WorkerMember(this, one, `worker${index}`)),
      ...plan.drains.map((one, index) => new DrainMember(this, one, `drain${index}`)),
      ...(plan.cron === undefined ? [] : [new CronMember(this, plan.cron)]),
    ];
  }

  readonly fail = (promised: Promised, what: string): void => {
    if (this.#violation !== undefined) return;
    this.#violation = new Violation(promised, this.base.now(), what);
    this.trace(() => `VIOLATION ${this.#violation?.message}`);
    this.#reject(this.#violation);
  };

  readonly trace = (line: () => string): void => {
    this.#trace?.(`${this.base.now().toFixed(0).padStart(7)}  ${line()}`);
  };

  planOf({ job, child }: SimBody): Pick<JobPlan, "does" | "looks" | "follows" | "pausesMs"> {
    const plan = this.plan.jobs[job];
    if (plan !== undefined && child === undefined) return plan;
    const does = typeof child === "number" ? plan?.follows?.does[child] : undefined;
    return { does: does ?? { kind: "instant" }, looks: true };
  }

  startsBefore(job: Job): number {
    const name = nameOf(job);
    const before = this.#starts.get(name) ?? 0;
    this.#starts.set(name, before + 1);
    return before;
  }

  queueName(index: number): string {
    return (this.plan.queues[index] as QueuePlan).name;
  }

  kill(machine: Machine, job: Job): void {
    const now = machine.trueNow();
    this.trace(() => `${machine.label} is killed by job ${job.id}`);
    for (const queue of this.plan.queues) {
      for (const other of (this.models.get(queue.name) as QueueModel).heldBy(machine.label, now)) {
        if (this.#watchOf(machine)?.mayCome(queue.name, other, job) !== true) {
          this.#checkNeighbour(machine, job, queue, other);
        }
      }
    }
    machine.kill();
    for (const member of this.members) member.died(machine);
  }

  async play(): Promise<Played> {
    const production = new Production(this);
    const script = async () => {
      for (const member of this.members) member.begin();
      const tended = Promise.all(this.plan.tending.map((one) => this.#tend(one)));
      await production.all();
      await tended;
      await this.#untilDone();
      await this.#probe(production);
      // A late success may be about to redrive its dead letter.
      await this.#untilDone();
      await this.#end(production);
    };
    try {
      await this.base.run(Promise.race([this.#failed, script()]), DEDUPE_WINDOW_MS);
    } catch (error) {
      if (!(error instanceof Violation)) this.#blame(error);
    }
    const watches = this.members.flatMap((member) => member.watches);
    const violation = this.#violation;
    return {
      violation,
      ms: this.base.now(),
      jobs: this.plan.jobs.length,
      starts: watches.reduce((sum, one) => sum + one.starts, 0),
      cutShort: this.cutShort,
      requests: watches.reduce((sum, one) => sum + one.requests, 0),
      tally: this.#tally(),
    };
  }

  async #tend(tending: TendingPlan): Promise<void> {
    await this.base.sleep(tending.atMs);
    this.trace(() => `somebody does ${JSON.stringify(tending)}`);
    const queue = await this.doorQueue(this.plan.queues[tending.queue] as QueuePlan);
    if (tending.kind === "redrive") return queue.redrive();
    if (tending.endsItself) return queue.pause(tending.forMs);
    await queue.pause(undefined);
    await this.base.sleep(tending.forMs);
    await queue.resume();
  }

  /** Returns the broker's open queue, without a link. */
  async doorQueue({ name, leaseMs }: QueuePlan): Promise<ReturnType<Door["queue"]>> {
    const settings = { leaseMs, requestTimeoutMs: 1_000, dedupeWindowMs: DEDUPE_WINDOW_MS };
    const queue = this.door.queue(name, settings);
    await queue.open();
    return queue;
  }

  /** Returns the jobs that are neither acked nor dead. */
  get open(): number {
    let open = 0;
    for (const model of this.models.values()) open += model.open;
    return open;
  }

  get cutShort(): number {
    return this.members.flatMap(({ watches }) => watches).reduce((sum, one) => sum + one.cutShort, 0);
  }

  #tally(): Record<string, number> {
    const sum: Record<string, number> = {};
    for (const { tally } of this.models.values()) {
      for (const [what, count] of tally) sum[what] = (sum[what] ?? 0) + count;
    }
    return sum;
  }

  #watchOf(machine: Machine): LoopWatch | undefined {
    return this.members.flatMap((member) => member.watches).find((watch) => watch.machine === machine);
  }

  #blame(error: unknown): void {
    const text = error instanceof Error ? error.message : String(error);
    this.fail(text.includes("round in a circle") ? "livelock" : "threw", text);
  }

  #checkNeighbour(machine: Machine, killer: Job, queue: QueuePlan, other: JobView): void {
    if (other.id === killer.id && killer.queue === queue.name) return;
    // If a job had failed on its own before its last attempt, this cannot be checked.
    if (!other.suspect || other.charged !== queue.maxAttempts) return;
    // A job that also kills its worker is not innocent.
    if (this.planOf(bodyOf(other)).does.kind === "kills") return;
    this.fail(
      "tookNeighbour",
      `job ${killer.id} took ${other.id} along, held by ${machine.label} as its last chance`,
    );
  }

  async #untilDone(): Promise<void> {
    await this.calm;
    const from = this.base.now();
    const bound = this.#boundMs();
    for (;;) {
      if (this.open === 0 && this.late.count === 0 && this.members.every((member) => member.settled)) return;
      if (this.base.now() - from > bound) {
        const left = [...this.models.values()].flatMap((model) =>
          [...model.jobs.values()].filter((job) => job.state !== "acked" && job.state !== "dead"),
        );
        const which = left.slice(0, 3).map((job) => `${job.id} ${job.state}, attempt ${job.charged}`);
        const waitsFor = this.members.filter((member) => !member.settled).map((member) => member.label);
        return this.fail(
          "noProgress",
          `${bound} ms after the faults: ${which.join("; ")} ${waitsFor.join(" ")}`,
        );
      }
      for (const [index, queue] of this.plan.queues.entries())
        if (queue.rules !== undefined || this.isCalm) this.#checkAwake(queue, index);
      await this.base.sleep(this.#pauseMs(this.base.now() - from));
    }
  }

  /** Returns how long to wait for the next look at a world that has been calm for this time. */
  #pauseMs(calmForMs: number): number {
    const { cron, seed } = this.plan;
    if (cron !== undefined) return cron.everyMs / 2;
    if (seed >= FIRST_WORKLOAD_SEED) return 500;
    return calmForMs > 5_000 ? 50 : 5;
  }

  /** Workers must not sleep while a job of the queue could run. Without faults and rules, not even one. */
  #checkAwake(queue: QueuePlan, index: number): void {
    const now = this.base.now();
    const model = this.models.get(queue.name) as QueueModel;
    const workers = this.#workersOf(index);
    const idle = workers.filter(({ settled }) => settled);
    const needed = queue.rules === undefined ? 1 : workers.length;
    const sleeps = workers.length > 0 && idle.length >= needed && model.claimable(now);
    const before = this.#asleep.get(queue);
    // Deliveries of any queue count, because last chances of one hold up the others.
    const deliveries = [...this.models.values()].reduce((sum, one) => sum + one.deliveries, 0);
    if (!sleeps || before?.deliveries !== deliveries) {
      this.#asleep.set(queue, { since: now, deliveries });
      return;
    }
    // The safety poll finds jobs whose news was lost, and retries that a drain or a stopped worker left.
    const safeMs = this.isCalm ? 0 : queue.safetyPollMs;
    if (now - before.since <= safeMs + this.#soonMs(queue, idle, before.since)) return;
    this.fail(
      "slowStart",
      `a job of ${queue.name} could run since ${before.since}, and ${idle.length} workers sleep`,
    );
  }

  #workersOf(queue: number): WorkerMember[] {
    return this.members.filter(
      (one): one is WorkerMember => one instanceof WorkerMember && one.plan.queues.includes(queue),
    );
  }

  /** Returns how long idle workers may take to start a job that comes now. */
  #soonMs(queue: QueuePlan, workers: readonly WorkerMember[], now: number): number {
    const { latencyMs, faults, calmMs, waits } = this.plan;
    const watching = workers.some((member) => member.watching(queue.name));
    const trip = 4 * latencyMs[1] + 500;
    // A worker whose request failed just before the calm pauses for this long.
    const pauseMs = faults.length === 0 ? 0 : Math.max(0, calmMs + MAX_PAUSE_MS - now);
    return (watching || waits ? trip : queue.pollMs[1] + trip) + pauseMs;
  }

  /** The time limit after the faults: every attempt in turn, each after its lease. */
  #boundMs(): number {
    const { queues, jobs, workers, tending, cron } = this.plan;
    if (cron !== undefined) return MAX_CRON_DRAINS * cron.everyMs;
    const rounds = tending.some((one) => one.kind === "redrive") ? 3 : 1;
    const down = 3_000 + Math.max(...workers.flatMap((one) => one.events.map((event) => event.atMs)), 0);
    let bound = 45_000 + down;
    for (const job of jobs) {
      const queue = queues[job.queue] as QueuePlan;
      const each = (job.does.kind === "kills" ? queue.leaseMs + 3_000 : 0) + timeOf(job.does);
      const pause = (job.does.kind === "retries" ? (job.does.delayMs ?? 0) : 0) + queue.backoffMs * 4;
      const attempts = rounds * queue.maxAttempts * (job.count ?? 1);
      bound += attempts * (each + (queue.cleanUpMs ?? 0) + pause + queue.pollMs[1] + 500) + job.delayMs;
      bound += atRatesMs(queue, rounds * queue.maxAttempts);
      for (const does of [...(job.follows?.does ?? []), { kind: "instant" } as const])
        if (job.follows !== undefined)
          bound += 10 * (timeOf(does) + queue.pollMs[1] + queue.backoffMs * 4 + 500 + atRatesMs(queue, 1));
    }
    return bound + 3 * Math.max(...queues.map((queue) => queue.leaseMs + queue.safetyPollMs));
  }

  /** A job that comes while all workers are idle must start soon. */
  async #probe(production: Production): Promise<void> {
    if (this.plan.workers.length === 0) return;
    for (const [index, queue] of this.plan.queues.entries()) {
      await this.base.sleep(production.dice.pick([0, 1, 10, 100, MAX_IDLE_MS]));
      const { idleFrom } = this.models.get(queue.name) as QueueModel;
      if (idleFrom > this.base.now()) await this.base.sleep(idleFrom - this.base.now());
      const from = this.base.now();
      const eachMs = 4 * this.plan.latencyMs[1] + 20 + queue.settleWithinMs;
      const othersMs =
        queue.rules === undefined ? 0 : PROBES.length * eachMs + atRatesMs(queue, PROBES.length);
      const allMs = this.#soonMs(queue, this.#workersOf(index), from) + othersMs + (queue.cleanUpMs ?? 0);
      await production.probe(queue, index);
      while (this.open > 0) {
        if (this.base.now() - from > allMs) {
          return this.fail("slowStart", `a job for idle ${queue.name} was not done within ${allMs} ms`);
        }
        await this.base.sleep(5);
      }
    }
  }

  async #end(production: Production): Promise<void> {
    await Promise.all(this.members.map((member) => member.end()));
    await checkResults(this.plan, this.models, production, this.fail);
    for (const member of this.members) for (const watch of member.watches) watch.checkRuns();
    checkFollowUps(this.plan, this.models, this.fail);
    checkSuccesses(this.plan, this.models, this.fail);
    for (const queue of this.plan.queues) {
      const model = this.models.get(queue.name) as QueueModel;
      const { ready, delayed, held, dead } = await (await this.doorQueue(queue)).sizes();
      if (held > 0) this.fail("heldAtEnd", `${held} jobs of ${queue.name} are held`);
      if (ready + delayed > 0) this.fail("lostJob", `${ready + delayed} jobs of ${queue.name} are left`);
      if (dead !== model.deadLetters.length)
        this.fail("deadUnjustly", `${dead} dead letters, ${model.deadLetters.length} expected`);
      for (const job of model.jobs.values()) this.#checkEnd(queue, job);
    }
  }

  /** Without faults, a job that only has to run is acked. */
  #checkEnd(queue: QueuePlan, job: JobView): void {
    const { does } = this.planOf(bodyOf(job));
    const { id, state, reason } = job;
    const mustEndDone = this.isCalm
      ? queue.batchSize === 1 && does.kind === "instant"
      : this.isCalmCron && fitsOneDrain(this.plan, queue, does);
    if (!mustEndDone) return;
    if (state !== "acked") this.fail("deadUnjustly", `job ${id} is dead although nothing fails: ${reason}`);
  }
}

/** Returns how long a handler works, in milliseconds. */
function timeOf(does: Behaviour): number {
  if (does.kind === "saves") return does.saves * does.ms;
  if (does.kind === "computes") return does.ms + (does.afterMs ?? 0);
  return "ms" in does ? does.ms : 0;
}

/** Returns how long the queue's rates may hold back some of these deliveries, in milliseconds. */
function atRatesMs({ rules }: QueuePlan, deliveries: number): number {
  const rates = [rules?.rate, rules?.perKey?.rate].filter((rate) => rate !== undefined);
  return rates.reduce((sum, { jobs, perMs }) => sum + Math.ceil(deliveries / jobs) * perMs * 1.03, 0);
}

let strays: unknown[] | undefined;

/** Returns the list to which unhandled rejections are added. */
export function watchStrays(): unknown[] {
  if (strays === undefined) {
    const seen: unknown[] = [];
    strays = seen;
    process.on("unhandledRejection", (reason) => seen.push(reason));
  }
  return strays;
}

/** Runs the world of a plan. Never rejects: the result has the violation. */
export async function play(plan: Plan, options: PlayOptions = {}): Promise<Played> {
  const seen = watchStrays();
  const world = new World(plan, options);
  const played = await world.play();
  // Rejections are reported after the microtasks.
  await new Promise((resolve) => setImmediate(resolve));
  const stray = seen.splice(0)[0];
  if (stray === undefined || played.violation !== undefined) return played;
  const text = stray instanceof Error ? (stray.stack ?? stray.message) : String(stray);
  return { ...played, violation: new Violation("unhandledRejection", played.ms, text) };
}
