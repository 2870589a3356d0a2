/**
 * Builds a case from a workflow that a release begins and today's code finishes.
 *
 * @module
 */
import type { GenericSchema } from "valibot";
import { same, that } from "../../../adapters/conformance/assert.ts";
import { type CaseQueue, cutOff, DAY_MS, derivesKeys, PATIENCE_MS, pause } from "./case_queue.ts";
import type { StoredCase } from "./cases.ts";
import type * as Eddy from "./today.ts";

export const ID = "run";
/** The options of a workflow whose worker dies. */
export const DYING: Eddy.WorkflowOptions = { lease: 4_000, backoff: () => 0 };

type Ran = readonly [release: string, today: string];
type Attempt = readonly [name: string, key: string];

export interface RunCase {
  workflow(run: Eddy.Run, side: Side): Promise<unknown>;
  child?(run: Eddy.Run, side: Side): Promise<unknown>;
  readonly schema?: GenericSchema;
  readonly options?: Eddy.WorkflowOptions;
  /** True if the run was done before. On Redis, `find` of 0.4.0 then shows that record, so it is not compared. */
  readonly isRestarted?: true;
  /** Runs on the release. Its result has to be JSON, and is passed to `finish`. */
  begin(side: Side): Promise<unknown>;
  finish(side: Side, left: unknown): Promise<unknown>;
  /**
   * The attempts under the release and under today's code, with their idempotency keys. A key of 0.4.0 is
   * `RANDOM-ROUND-CALL`. `A`, `B` and so on stand for the random parts that the release has used, and `new` for a
   * key that has none of them. Later keys are hashes. For those, equal texts stand for equal keys.
   */
  readonly ran: Ran;
  /** Replaces `ran` if 0.5.0 or a later release has begun the run. */
  readonly ranSince05?: Ran;
}

/** One version's side of a case. */
export class Side {
  readonly isRelease: boolean;
  readonly queue: CaseQueue;
  readonly jobs: Eddy.Producer;
  readonly flow: Eddy.HandledQueue<unknown, unknown>;
  readonly children: Eddy.HandledQueue<unknown, unknown>;
  readonly attempts: Attempt[] = [];
  /** Abort it to kill the worker. */
  readonly death: AbortController = new AbortController();
  readonly #worker: Eddy.WorkerDefinition;

  constructor(queue: CaseQueue, { workflow, child, schema, options }: RunCase, isRelease: boolean) {
    const { eddy } = queue.version;
    const { name } = queue.definition;
    const all = { maxAttempts: 2, backoff: () => DAY_MS, concurrency: 1, ...options };
    this.isRelease = isRelease;
    this.queue = queue;
    this.jobs = queue.producer;
    this.flow = (schema ? eddy.queue(name, { body: schema }) : eddy.queue(name)).workflow(
      (run) => workflow(run, this),
      all,
    );
    this.children = eddy.queue(`${name}-child`).workflow((run) => child?.(run, this), all);
    this.#worker = eddy.defineWorker({
      queues: child ? [this.flow, this.children] : [this.flow],
      log: () => {},
      ...(isRelease && options === DYING && { settleWaitMs: 0, graceMs: 0 }),
    });
  }

  note(name: string, { attempt, idempotencyKey }: Eddy.Step): void {
    this.attempts.push([attempt === 1 ? name : `${name}#${attempt}`, idempotencyKey]);
  }

  /** Runs a step, whose value is its name unless `work` returns one. */
  step(run: Eddy.Run, name: string, work?: () => unknown, options?: Eddy.RunStepOptions): Promise<unknown> {
    const noted = (step: Eddy.Step) => {
      this.note(name, step);
      return work?.() ?? name;
    };
    return run.step(name, noted, options);
  }

  undoable(run: Eddy.Run, name: string, work?: () => unknown): Promise<unknown> {
    const undo = (value: unknown, step: Eddy.Step) => {
      this.note(`undo ${value}`, step);
      return work?.();
    };
    return this.step(run, name, undefined, { undo });
  }

  /** Throws under the release only. */
  readonly flaky = (): void => {
    if (this.isRelease) throw new Error("Unavailable");
  };

  async start(status: Eddy.RunStatus, body: unknown = null): Promise<void> {
    await this.jobs.enqueue(this.flow, body, { id: ID });
    await this.reach(status);
  }

  /** Drains until the condition holds, or the worker has died. */
  async drainUntil(holds: () => boolean | Promise<boolean>): Promise<void> {
    const { eddy, broker, platform } = this.queue.version;
    const { signal } = this.death;
    const deadline = Date.now() + PATIENCE_MS;
    for (;;) {
      await eddy.drain(this.#worker, { broker: cutOff(broker, signal), platform, signal });
      if (signal.aborted || (await holds())) return;
      const { status, reason = "" } = (await this.details()) ?? {};
      const failure = `${this.flow.name} is ${status} after [${this.attempts.map(([name]) => name)}] ${reason}`;
      await pause(deadline, failure);
    }
  }

  reach(status: Eddy.RunStatus, id: string = ID): Promise<void> {
    return this.drainUntil(async () => (await this.details(id))?.status === status);
  }

  async act(
    action: "runNow" | "pause" | "resume" | "cancel" | "restart",
    until?: Eddy.RunStatus,
  ): Promise<void> {
    await this.jobs[action](this.flow, ID);
    if (until) await this.reach(until);
  }

  /** Lets the run end, and checks its result. */
  async returns(result: unknown, after?: "runNow" | "resume"): Promise<void> {
    if (after) await this.act(after);
    await this.reach("done");
    same(show(await this.jobs.result(this.flow, ID)), show(result), "the result");
  }

  async details(id: string = ID): Promise<Eddy.RunDetails | undefined> {
    return (await this.jobs.find(this.flow, id))?.run;
  }

  token(): Promise<string> {
    const { eddy, platform } = this.queue.version;
    return eddy.streamToken({ secret: "secret", platform }, this.flow, ID, { expiresIn: "1d" });
  }

  /** Returns the events of the run's stream, as soon as they contain a text. */
  async streamed(token: unknown, last: string): Promise<string> {
    const { version, deps } = this.queue;
    const request = new Request(`http://localhost/?token=${token}`);
    const { body } = await version.eddy.streamResponse({ ...deps, secret: "secret" }, request);
    const reader = body!.getReader();
    const timer = setTimeout(() => reader.cancel(), PATIENCE_MS);
    let events = "";
    while (!events.includes(last)) {
      const { done, value } = await reader.read();
      that(!done, `The stream lacks ${last}: ${events}`);
      events += new TextDecoder().decode(value);
    }
    clearTimeout(timer);
    await reader.cancel();
    return events;
  }
}

/** Returns a value as text, with the types that JSON loses. */
function show(value: unknown): string {
  if (typeof value !== "object" || value === null)
    return typeof value === "string" ? `'${value}'` : `${value}${typeof value === "bigint" ? "n" : ""}`;
  if (value instanceof Date) return `Date(${value.getTime()})`;
  const items = Symbol.iterator in value ? [...(value as Iterable<unknown>)] : Object.entries(value);
  return `${Array.isArray(value) ? "" : value.constructor.name}[${items.map(show)}]`;
}

/** Returns what `find` shows of the run's past. It names the fields, because later versions add some. */
async function pastOf(side: Side): Promise<string[]> {
  const { calls = [], inbox = [], log = [], events = [] } = (await side.details()) ?? {};
  return [
    ...calls.map((call) => [
      call.name,
      call.state,
      call.attempts,
      call.until ?? call.error?.message ?? call.value,
    ]),
    ...inbox.map(({ name, value, sentAt }) => [name, value, sentAt]),
    ...log.map(({ text }) => [text]),
    ...events.map(({ type, at }) => [type, at]),
  ].map((fields) => show(fields.filter((field) => field !== undefined)));
}

function ranOf({ attempts }: Side, randoms: readonly string[]): string {
  const short = (key: string) => {
    const index = randoms.findIndex((random) => key.startsWith(random));
    return index < 0 ? "new" : key.replace(randoms[index]!, "ABCDEFGH"[index]!);
  };
  const fresh = attempts.map(([, key]) => key).filter((key) => short(key) === "new");
  same(new Set(fresh).size, fresh.length, "distinct new keys");
  return attempts.map(([name, key]) => `${name} ${short(key)}`).join(", ");
}

/**
 * Checks attempts whose keys are hashes.
 *
 * @param own the attempts when the release itself has finished the run. They fix each key that is not `new`.
 */
function checkDerived(attempts: readonly Attempt[], ran: string, own: readonly Attempt[] = attempts): void {
  const wanted = [...ran.matchAll(/(\w[^,]*) (\S+?)(?:,|$)/g)];
  const labels = wanted.map(([, , label], index) => (label === "new" ? index : label));
  const keys = attempts.map(([, key]) => key);
  same(
    attempts.map(([name, key]) => `${name} ${keys.indexOf(key)}`),
    wanted.map(([, name], index) => `${name} ${labels.indexOf(labels[index])}`),
    "the attempts, each with the first that had its key",
  );
  const fixed = (all: readonly Attempt[]) => all.filter((_, index) => wanted[index]![2] !== "new");
  same(fixed(attempts), fixed(own), "the keys that the release gives");
}

interface StoredRun {
  readonly left: unknown;
  readonly status?: string | undefined;
  readonly past?: readonly string[];
  /** Only 0.4.0 has these. Later releases have `attempts`, and their dumps also have `own`. */
  readonly randoms?: readonly string[];
  readonly attempts?: readonly Attempt[];
  readonly own?: readonly Attempt[];
}

export function runCase(given: RunCase): StoredCase {
  const { ran, ranSince05 = ran } = given;
  function keysOf(side: Side): Pick<StoredRun, "randoms" | "attempts"> {
    const { attempts } = side;
    if (derivesKeys(side.queue.version)) {
      checkDerived(attempts, ranSince05[0]);
      return { attempts };
    }
    const randoms = [...new Set(attempts.map(([, key]) => key.replace(/-\d+-\d+$/, "")))];
    same(ranOf(side, randoms), ran[0], `the release's attempts in ${side.flow.name}`);
    return { randoms };
  }
  async function store(queue: CaseQueue): Promise<StoredRun> {
    const side = new Side(queue, given, true);
    const stored = { left: await given.begin(side), ...keysOf(side) };
    if (given.isRestarted && stored.randoms) return stored;
    // The status of a dead worker's run changes when its lease expires.
    const status = side.death.signal.aborted ? undefined : (await side.details())?.status;
    return { ...stored, status, past: await pastOf(side) };
  }
  async function check(queue: CaseQueue, stored: unknown): Promise<StoredRun | undefined> {
    const { left, randoms, attempts = [], own, status, past } = stored as StoredRun;
    const side = new Side(queue, given, false);
    if (status) same((await side.details())?.status, status, "the status");
    if (past) same(await pastOf(side), past, "the run's past");
    await given.finish(side, left);
    if (randoms) return void same(ranOf(side, randoms), ran[1], "today's attempts");
    const all = [...attempts, ...side.attempts];
    checkDerived(all, ranSince05.join(), own);
    return { ...(stored as StoredRun), own: all };
  }
  return { needs: ["save", "signals"], store, check };
}
