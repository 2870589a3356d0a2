/**
 * An operator who lists jobs through the HTTP API, thinks for a moment, and then acts on them by their refs.
 * Runs on every runtime.
 *
 * @module
 */
import { type Caller, numberIn, request, sleep, tick } from "./calls.ts";
import type { PlannedAction } from "./plan.ts";

/** A job as the operator saw it, between the ticks `begin` and `end`. */
export interface Listed {
  readonly id: string;
  readonly n: number;
  readonly state: string;
  readonly ref: string;
  readonly begin: number;
  readonly end: number;
}

/** One click. It may take several requests. */
export interface Action extends Pick<PlannedAction, "route" | "verb" | "loses"> {
  readonly listed: readonly Listed[];
  readonly begin: number;
  readonly end: number;
  /** The number of jobs that the server has reported as changed. */
  readonly count: number;
  readonly stale: readonly string[];
  readonly refused: readonly { readonly id: string; readonly reason: string }[];
  /** The requests that failed, and so may or may not have changed jobs. */
  readonly errors: readonly string[];
  /** Set if a repeat with the same `requestId` got another answer. */
  readonly isRepeatWrong?: boolean;
}

const LISTS = {
  delete: ["failed", "delayed", "ready", "running"],
  cancel: ["delayed", "ready", "running"],
  redrive: ["failed"],
  "run-now": ["failed", "delayed"],
};
const MAX_TRIES = 5;

export class Operator {
  readonly #callers: readonly Caller[];
  readonly #queue: string;
  readonly #prefix: string;

  /**
   * @param callers the operator's server, and the one that gets a second click.
   * @param prefix the start of the history's ids.
   */
  constructor(callers: readonly Caller[], queue: string, prefix: string) {
    this.#callers = callers;
    this.#queue = queue;
    this.#prefix = prefix;
  }

  async act(planned: PlannedAction): Promise<Action[]> {
    const { route, verb } = planned;
    await sleep(planned.afterMs);
    const all = route === "runs" ? await this.#listRuns() : await this.#listJobs(LISTS[verb]);
    const some = all.length > 1 && planned.spares ? all.slice(1) : all;
    const listed = route === "job" ? some.slice(0, 1) : some;
    if (listed.length === 0) return [];
    await sleep(planned.thinkMs);
    const clicks = this.#callers.slice(0, planned.isDouble ? 2 : 1);
    return Promise.all(clicks.map((caller) => this.#click(caller, planned, listed)));
  }

  async #get(path: string) {
    const { status, body } = await request(this.#callers[0].jobs, path);
    // A lost reply of an earlier click may have taken this request's connection with it.
    if (status === 200 || status === 404 || status >= 500) return body;
    throw new Error(JSON.stringify(body));
  }

  #own(shown: readonly { id: string }[] = []) {
    return shown.filter(({ id }) => id.startsWith(this.#prefix));
  }

  #listed({ id, body, state, ref }, begin: number): Listed {
    return { id: id.slice(this.#prefix.length), n: numberIn(body), state, ref, begin, end: tick() };
  }

  async #listJobs(states: readonly string[]): Promise<Listed[]> {
    const listed: Listed[] = [];
    for (const state of states) {
      const begin = tick();
      const { jobs } = await this.#get(`/v1/queues/${this.#queue}/${state}?bodies=true&limit=100`);
      listed.push(...this.#own(jobs).map((job) => this.#listed(job, begin)));
    }
    return listed;
  }

  /** The list of runs has no bodies, so the operator opens each run. */
  async #listRuns(): Promise<Listed[]> {
    const listed: Listed[] = [];
    const begin = tick();
    for (const { id, ref } of this.#own((await this.#get(`/v1/runs?queue=${this.#queue}`)).runs)) {
      const job = await this.#get(
        `/v1/queues/${this.#queue}/jobs/${id}?bodies=true&ref=${encodeURIComponent(ref)}`,
      );
      if (job.state && !job.isRefStale) listed.push(this.#listed({ ...job, ref }, begin));
    }
    return listed;
  }

  async #click({ jobs, loseReply }: Caller, planned: PlannedAction, listed: Listed[]): Promise<Action> {
    const { route, verb, loses } = planned;
    const action = {
      route,
      verb,
      loses,
      listed,
      begin: tick(),
      count: 0,
      stale: [],
      refused: [],
      errors: [],
    };
    loseReply?.(loses === "reply");
    if (route === "job") await this.#changeOne(jobs, action);
    else await this.#changeMany(jobs, action);
    loseReply?.(false);
    return { ...action, end: tick() };
  }

  async #changeOne(jobs, action): Promise<void> {
    const [{ id, ref }] = action.listed;
    const path = `/v1/queues/${this.#queue}/jobs/${this.#prefix}${id}/${action.verb}`;
    const { status, body } = await request(jobs, `${path}?ref=${encodeURIComponent(ref)}`, {});
    const wasLate = action.verb === "run-now" && ["ready", "held"].includes(body.was);
    if (status === 200 && !wasLate) action.count = 1;
    else if (wasLate || JSON.stringify(body).includes('"stale-ref"')) action.stale.push(ref);
    else if (status === 409) action.refused.push({ id, reason: JSON.stringify(body) });
    else action.errors.push(`${status} ${JSON.stringify(body)}`);
  }

  async #changeMany(jobs, action): Promise<void> {
    const { route, verb, loses, errors } = action;
    const path = route === "runs" ? `/v1/runs/${verb}` : `/v1/queues/${this.#queue}/${verb}`;
    let refs = action.listed.map(({ ref }) => ref);
    let requestId = crypto.randomUUID();
    while (refs.length > 0 && errors.length < MAX_TRIES) {
      const post = () =>
        request(jobs, path, { refs, requestId, ...(route === "runs" && { queue: this.#queue }) });
      const lost = loses === "response" ? await post() : undefined;
      const { status, body } = await post();
      if (lost?.status === 200 && JSON.stringify(lost.body) !== JSON.stringify(body))
        action.isRepeatWrong = true;
      for (const failed of [lost, { status, body }])
        if (failed && failed.status !== 200) errors.push(`${failed.status} ${JSON.stringify(failed.body)}`);
      if (status !== 200) continue;
      action.count += body.changed ?? body.redriven ?? body.deleted + body.cancelled;
      action.stale.push(...body.stale);
      action.refused.push(
        ...body.refused.map(({ id, reason }) => ({ id: id.slice(this.#prefix.length), reason })),
      );
      [refs, requestId] = [body.left, crypto.randomUUID()];
    }
  }
}
