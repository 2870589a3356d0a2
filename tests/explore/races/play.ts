/**
 * Makes a plan's calls while workers run, and writes down what happened. Runs on every runtime.
 *
 * @module
 */
import { IdTakenError, PermanentError, queue } from "../../../src/mod.ts";
import { type Caller, numberIn, request, sleep, tick } from "./calls.ts";
import { type Action, Operator } from "./operator.ts";
import { HOUR_MS, type Kind, type Plan, type PlannedCall, type PlannedJob } from "./plan.ts";

/** All times are ticks. */
export interface Call extends PlannedCall {
  readonly caller: number;
  readonly begin: number;
  readonly end: number;
  /** A lookup's is the `n` and the state of its job. */
  readonly answer?;
  readonly error?: string;
}

export interface Attempt {
  readonly n: number;
  readonly begin: number;
  end: number;
  readonly outcome: PlannedJob["ending"];
}

export interface History {
  readonly kind: Kind;
  readonly calls: Call[];
  readonly actions: Action[];
  readonly attempts: Attempt[];
  /** The jobs that were unfinished or dead letters in the end. */
  left: { readonly n: number; readonly state: string }[];
}

/** How long a due job may take to start, in milliseconds. */
const PATIENCE_MS = 20_000;
const LISTED = ["delayed", "ready", "running", "failed"];

const playing = new Map<string, History>();

async function work({ name, n, workMs, ending }): Promise<void> {
  const attempts = playing.get(name)?.attempts ?? [];
  const outcome = ending !== "sleeps" && attempts.some((one) => one.n === n) ? "done" : ending;
  const attempt = { n, begin: tick(), end: Number.MAX_SAFE_INTEGER, outcome };
  attempts.push(attempt);
  await sleep(workMs);
  attempt.end = tick();
  if (outcome === "dead") throw new PermanentError("Refused");
  if (outcome === "retry") throw new Error("Try again");
}

export function queuesOf(prefix: string): Record<Kind, object> {
  const backoff = () => 60;
  const plain = (kind: Kind, settings: object, limits?: object) =>
    queue<PlannedJob>(`${prefix}-${kind}`, settings).handle((job) => work(job.body), {
      ...{ concurrency: 8, backoff, keepDone: {}, limits },
    });
  const ordered = { perKey: { ordered: true } };
  return {
    plain: plain("plain", {}),
    reused: plain("reused", { dedupeWindow: 0 }),
    ordered: plain("ordered", { dedupeWindow: 0 }, ordered),
    latest: plain("latest", {}, ordered),
    untilStarted: plain("untilStarted", {}, ordered),
    unordered: plain("unordered", {}),
    runs: queue<PlannedJob>(`${prefix}-runs`).workflow(
      async (run) => {
        await run.step("work", () => work(run.body), { backoff });
        if (run.body.ending === "sleeps") await run.sleep("rest", HOUR_MS);
      },
      { concurrency: 8 },
    ),
  };
}

/** @param callers one for each of the plan's places. */
export async function play(
  plan: Plan,
  queues: Record<Kind, object>,
  callers: readonly Caller[],
): Promise<History> {
  const { kind, hasKeys } = plan;
  const target = queues[kind];
  const name = `h${plan.seed}-${crypto.randomUUID().slice(0, 6)}`;
  const history: History = { kind, calls: [], actions: [], attempts: [], left: [] };
  const unique = { latest: "latest", unordered: "latest", untilStarted: "untilStarted" }[kind];
  const shown = (job) => (job?.state ? { n: numberIn(job.body), state: job.state } : undefined);

  async function answerOf(app, { verb, id: short, job, customer, isFor }: PlannedCall) {
    const id = `${name}-${short}`;
    const key = customer ? `${id}-${customer}` : hasKeys ? id : undefined;
    const jobs = isFor ? app.for(key) : app;
    if (job) {
      const options = { id, key: isFor ? undefined : key, unique, delay: job.delayMs };
      return jobs.enqueue(target, { name, ...job }, options).then(
        ({ duplicate }) => (duplicate ? "duplicate" : "accepted"),
        (error) => (error instanceof IdTakenError ? "refused" : Promise.reject(error)),
      );
    }
    if (verb === "find") return shown(await jobs.find(target, id));
    if (verb === "redrive") return (await app.redrive(target, { ids: [id] })).redriven;
    if (verb.endsWith("Key")) return jobs.bulk(verb.slice(0, -3), { key, queue: target });
    if (verb !== "get") return jobs[verb](target, id);
    const path = `${isFor ? `/for/${key}` : ""}/v1/queues/${target.name}/jobs/${id}?bodies=true`;
    const { status, body } = await request(app, path);
    if (status !== 200 && status !== 404) throw new Error(JSON.stringify(body));
    return shown(body);
  }

  async function call(caller: number, planned: PlannedCall): Promise<void> {
    const { jobs, loseReply } = callers[caller];
    await sleep(planned.afterMs);
    loseReply?.(planned.losesReply === true);
    const begin = tick();
    const result = await answerOf(jobs, planned).then(
      (answer) => ({ answer }),
      (error) => ({ error: `${error.name}: ${error.message}` }),
    );
    history.calls.push({ ...planned, caller, begin, end: tick(), ...result });
    loseReply?.(false);
  }

  const { jobs } = callers[1];
  async function list() {
    const left = [];
    for (const state of LISTED)
      for (const job of (await jobs.peek(target, { state, limit: 100 })).jobs)
        if (job.id.startsWith(name)) left.push({ ...shown(job), id: job.id, dueAt: job.dueAt });
    return left;
  }

  /** Waits until two lists in a row have only jobs that stand still. One list can miss a job that moves. */
  async function settle() {
    const isBusy = ({ state, dueAt }) =>
      state === "delayed" ? dueAt < Date.now() + 60_000 : state !== "dead";
    let before: string | undefined;
    for (const endAt = Date.now() + PATIENCE_MS; ; await sleep(80)) {
      const left = await list().catch(() => undefined);
      if (left === undefined) continue;
      const seen = JSON.stringify([left, history.attempts]);
      if (Date.now() > endAt)
        return left.map((job) => (isBusy(job) ? { ...job, state: `stalled ${job.state}` } : job));
      if (seen === before && !left.some(isBusy) && !(await hasMoving(left))) return left;
      before = seen;
    }
  }

  async function hasMoving(left): Promise<boolean> {
    const found = await Promise.all(
      ["a", "b"].map((id) => jobs.find(target, `${name}-${id}`).catch(() => ({}))),
    );
    return found.some(
      (job) => job && job.state !== "done" && !left.some(({ n }) => n === numberIn(job.body)),
    );
  }

  async function operate(): Promise<void> {
    const operator = new Operator(callers.slice(4), target.name, `${name}-`);
    for (const planned of plan.actions) history.actions.push(...(await operator.act(planned)));
  }

  playing.set(name, history);
  await Promise.all([
    ...plan.callers.map(async (calls, caller) => {
      for (const planned of calls) await call(caller, planned);
    }),
    operate(),
  ]);
  const left = await settle();
  history.left = left.map(({ n, state }) => ({ n, state }));
  await Promise.all(["a", "b"].map((id) => call(1, { verb: "find", id, afterMs: 0 })));
  playing.delete(name);
  for (const { id } of left) await jobs.delete(target, id).catch(() => {});
  return history;
}
