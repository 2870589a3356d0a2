import type {
  Broker,
  BrokerQueue,
  ClaimReply,
  ClaimRequest,
  Delivery,
  FollowUp,
  NewJob,
  PeekedJob,
  QueueRules,
  Settlement,
} from "../../../src/broker.ts";
import { type Choice, STATES, type Step } from "./steps.ts";

/** The length of the leases of each connection. */
const LEASE_MS = [200, 500];

export interface SideOptions {
  readonly name: string;
  readonly dedupeWindowMs: number;
  /** False if jobs of different keys may come in any order. The order within a key always counts. */
  readonly isOrderExact: boolean;
}

const refsOf = (jobs: readonly PeekedJob[]) => jobs.map(({ ref }) => ref!);
const byBody = (a: PeekedJob, b: PeekedJob) => Buffer.from(a.body).compare(Buffer.from(b.body));

/** One side of a comparison: it turns steps into calls to a queue, with its own deliveries. */
export class Side {
  readonly #brokers: readonly Broker[];
  readonly #options: SideOptions;
  readonly #queues: BrokerQueue[] = [];
  readonly #deliveries: Delivery[] = [];
  readonly #claims: { request: ClaimRequest; over: number }[] = [];
  readonly #jobIds: string[] = [];
  /** The refs whose jobs a call has changed. They never name a job again. */
  readonly #spentRefs: string[] = [];
  #hasKeys = false;
  #lastEnqueue: [requestId: string, jobs: NewJob[]] = ["none", []];

  constructor(brokers: readonly Broker[], options: SideOptions) {
    this.#brokers = brokers;
    this.#options = options;
  }

  async run(step: Exclude<Step, { do: "pass" }>): Promise<unknown> {
    const queue = this.#queues["over" in step ? step.over : 0]!;
    const { isOrderExact } = this.#options;
    switch (step.do) {
      case "open":
        return this.#open(step.rules);
      case "enqueue":
        this.#lastEnqueue = [`request-${this.#jobIds.length}`, step.jobs.map((job) => this.#numbered(job))];
        return queue.enqueue(...this.#lastEnqueue);
      case "enqueueAgain":
        return queue.enqueue(...this.#lastEnqueue);
      case "claim":
        return this.#claimed(await queue.claim(this.#newClaim(step.over, step.max, step.maxBytes)));
      case "claimAgain": {
        const claim = this.#claims.at(-1 - step.lease);
        return claim && this.#claimed(await this.#queues[claim.over]!.claim(claim.request));
      }
      case "settle":
        return queue.settle(this.#settlements(step.settle));
      case "settleLease": {
        const id = this.#leaseId(step.lease);
        const all = new Map(
          this.#deliveries.filter((one) => one.leaseId === id).map((one) => [one.token, one]),
        );
        const group = step.isGroup ? { id, size: all.size } : undefined;
        return queue.settle([...all.values()].map((one) => this.#settlement(one, step.verdict, group)));
      }
      case "renew":
      case "abandon":
        return queue[step.do]!(step.leases.map((lease) => this.#leaseId(lease)));
      case "exchange": {
        // `hasKept` is an optional hint, which `tests/core/worker/hand_over.test.ts` checks.
        const {
          claimed,
          hasKept: _,
          ...rest
        } = await queue.exchange!({
          settle: this.#settlements(step.settle),
          renew: step.renew.map((lease) => this.#leaseId(lease)),
          claim: step.max === 0 ? undefined : this.#newClaim(step.over, step.max),
          remember: step.memo,
        });
        return { ...rest, claimed: claimed && this.#claimed(claimed) };
      }
      case "sizes": {
        const sizes = await queue.sizes!();
        return isOrderExact && !this.#hasKeys ? sizes : { ...sizes, oldestAt: sizes.oldestAt !== undefined };
      }
      case "peek": {
        const { state, limit, search, newestFirst } = step;
        const isAnyOrder = state === "held" || (state === "ready" && (search !== "" || this.#hasKeys));
        if (isOrderExact && !isAnyOrder) return queue.peek!(state, limit, { search, newestFirst });
        const all = await queue.peek!(state, 1000, { search, newestFirst });
        return all.toSorted(byBody);
      }
      case "clear":
        return queue.clear!(step.states);
      case "redrive":
        return queue.redrive!({ limit: step.limit, ...(step.ids && { ids: step.ids }) });
      case "find":
        return queue.find!(this.#jobId(step.job), step.states);
      case "cancel":
      case "runNow":
        return queue[step.do]!(this.#jobId(step.job));
      case "findRefs":
        return queue.findRefs!([...this.#spentRefs, ...refsOf(await this.#listed(step.jobs))], true);
      case "changeRefs": {
        // A change may give the key's next job its turn, and an engine may or may not give that a new ref.
        const jobs = (await this.#listed(step.jobs)).filter(
          ({ key }, at, all) => key === undefined || at === all.findIndex((one) => one.key === key),
        );
        const refs = refsOf(jobs);
        const changed = await queue.changeRefs!(step.action, [...this.#spentRefs, ...refs]);
        this.#spentRefs.push(...changed);
        return changed.map((ref) => refs.indexOf(ref));
      }
      case "limitKey":
        return queue.limitKey!(step.key, step.limit);
      case "pause":
        return queue.pause!(step.forMs);
      case "resume":
        return queue.resume!();
    }
  }

  /** True if the id of this job also names another one that is not done. An engine may then choose either. */
  async isAmbiguous(job: number): Promise<boolean> {
    const lists = await Promise.all(STATES.map((state) => this.#queues[0]!.peek!(state, 1000)));
    return lists.flat().filter(({ id, state }) => id === this.#jobId(job) && state !== "done").length > 1;
  }

  /** Lists the jobs that have refs, and returns the chosen ones. Their bodies give both sides the same order. */
  async #listed(choices: readonly number[]): Promise<PeekedJob[]> {
    const all: PeekedJob[] = [];
    for (const state of STATES)
      if (state !== "done") all.push(...(await this.#queues[0]!.peek!(state, 1000)));
    all.sort(byBody);
    return [...new Set(choices.flatMap((choice) => all[choice % all.length] ?? []))];
  }

  /** Opens the queue on each connection, and returns its memo. */
  async #open(rules: QueueRules | undefined): Promise<string | undefined> {
    const { name, dedupeWindowMs } = this.#options;
    for (const [n, leaseMs] of LEASE_MS.entries()) {
      const settings = { leaseMs, dedupeWindowMs, requestTimeoutMs: 60_000 };
      this.#queues[n] ??= this.#brokers[n]!.queue(name, settings);
      await this.#queues[n].open();
      if (n === 0) await this.#brokers[n]!.queue(name, { ...settings, rules }).open();
    }
    return this.#queues[0]!.memo;
  }

  #newClaim(over: number, max: number, maxBytes?: number): ClaimRequest {
    // Without an exact order, only claims for all jobs can be compared.
    const size = this.#options.isOrderExact ? { max, maxBytes } : { max: 1000 };
    const request = { leaseId: `lease-${this.#claims.length}`, waitMs: 0, ...size };
    this.#claims.push({ request, over });
    return request;
  }

  #claimed(reply: ClaimReply): ClaimReply {
    const deliveries = this.#options.isOrderExact
      ? reply.deliveries
      : reply.deliveries.toSorted(({ key: a = "" }, { key: b = "" }) => a.localeCompare(b));
    this.#deliveries.push(...deliveries);
    // A full claim need not say when the next job is due.
    const max = this.#claims.find(({ request }) => request.leaseId === deliveries[0]?.leaseId)?.request.max;
    return { deliveries, nextDueMs: deliveries.length === max ? undefined : reply.nextDueMs };
  }

  #leaseId(choice: number): string {
    return this.#claims.at(-1 - choice)?.request.leaseId ?? `never-${choice}`;
  }

  #jobId(choice: number): string {
    return this.#jobIds.at(-1 - choice) ?? "never";
  }

  /** Gives a job a body of its own. Its id becomes unique too, unless it is meant to keep others out. */
  #numbered(job: NewJob): NewJob {
    const n = this.#jobIds.length;
    const id = job.dedupe ? job.id : `${job.id}-${n}`;
    this.#jobIds.push(id);
    this.#hasKeys ||= job.key !== undefined;
    return { ...job, id, body: `${n}${job.body}` };
  }

  #settlements(choices: readonly Choice[]): Settlement[] {
    const all = choices.flatMap(({ delivery, verdict }) => {
      const chosen = this.#deliveries.at(-1 - delivery);
      return chosen === undefined ? [] : [this.#settlement(chosen, verdict)];
    });
    // An engine may apply verdicts lease by lease.
    return all.sort((a, b) => a.delivery.leaseId.localeCompare(b.delivery.leaseId));
  }

  #settlement(delivery: Delivery, verdict: Choice["verdict"], group?: FollowUp["group"]): Settlement {
    if (verdict.kind !== "ack" || verdict.enqueue === undefined) return { delivery, verdict };
    const queue = this.#options.name;
    const enqueue = verdict.enqueue.map((one) => ({ ...one, queue, job: this.#numbered(one.job), group }));
    return { delivery, verdict: { ...verdict, enqueue } };
  }
}
