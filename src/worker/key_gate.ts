/**
 * Keeps the jobs of paused keys, and those that a cancel holds, from starting in one queue of a worker.
 *
 * @module
 */
import type { BrokerQueue, ClaimReply, Delivery, RecordQueue, Verdict } from "../broker.ts";
import type { PauseKeyOptions } from "../define/job.ts";
import { type KnownPauses, pauseKey } from "../job/paused_keys/changes.ts";
import { holdNamesOf } from "../job/paused_keys/holds.ts";
import { type Blocker, endOfHolds, markOf, PAUSES, readPauses, stampOf } from "../job/paused_keys/store.ts";
import { type Send, withDeadline } from "../util/async.ts";
import { hasCancel } from "../workflow/journal/signals.ts";
import type { HandlerRunnerDeps } from "./handlers.ts";

const NONE: KnownPauses = { mark: "", ends: new Map(), holds: [] };
const BACK_IN_LINE: Verdict = { kind: "retry", delayMs: 0, isFree: true, keepsTurn: false };
/** Nothing wakes a job that is held for its tag or its parent, so it returns after this many milliseconds. */
const HELD_DELAY_MS = 5_000;

type KeyGateDeps = HandlerRunnerDeps & { readonly queue: BrokerQueue };

export class KeyGate {
  readonly #deps: KeyGateDeps;
  #known: KnownPauses = NONE;

  constructor(deps: KeyGateDeps) {
    this.#deps = deps;
  }

  /** Call before a claim's jobs are taken. Returns a promise if the pauses have to be read first. */
  refresh({ records, deliveries }: ClaimReply): Promise<void> | undefined {
    const { queue, platform, state } = this.#deps;
    const mark = markOf(records?.version);
    if (mark === "") this.#known = NONE;
    if (mark === this.#known.mark || !deliveries.some(mayHaveToWait)) return undefined;
    const store = { queue: queue as RecordQueue, platform, send: this.#send };
    if (state.worker.canAfford("optional", state))
      return readPauses(store).then(({ main, ends, holds }) => {
        this.#known = { mark: markOf(main?.version), ends, holds };
      });
    // The drain releases the jobs.
    state.stoppedTaking = "requests";
    return undefined;
  }

  /** See {@linkcode JobContext.pauseKey}. */
  async pause(key: string, options: PauseKeyOptions, countRequest: () => void): Promise<void> {
    const { queue, platform, context, changed } = this.#deps;
    const send: Send = (verb, call) => {
      countRequest();
      return this.#send(verb, call);
    };
    this.#known = await pauseKey({ broker: context.broker, queue, platform, send }, key, options);
    this.putBack(platform.now());
    changed();
  }

  /**
   * Returns the paused and held jobs that have not started. The first of each key becomes a blocker. The
   * others join their key's line, so that a resume has few jobs to wake.
   */
  putBack(now: number): void {
    const { ends, holds } = this.#known;
    if (ends.size + holds.length === 0) return;
    const { platform, state, context } = this.#deps;
    const wallNow = platform.wallNow();
    // A cancelled job only ends, and its undos must not wait.
    const heldUntil = ({ signals = [] }: Delivery, names: readonly string[]): number =>
      hasCancel(signals) ? 0 : endOfHolds(holds, names);
    const keyEnd = (delivery: Delivery): number =>
      delivery.key === undefined
        ? 0
        : Math.max(ends.get(delivery.key) ?? 0, heldUntil(delivery, [`key ${delivery.key}`]));
    const jobs = [...state.lastChances, ...state.waiting].filter(
      ({ delivery }) => Math.max(keyEnd(delivery), heldUntil(delivery, holdNamesOf(delivery))) > wallNow,
    );
    state.unqueue(jobs);
    state.taken -= jobs.length;
    const blocked = new Set<string>();
    for (const job of jobs) {
      const { id, key = "", attempt } = job.delivery;
      const blocker = { id, key, until: keyEnd(job.delivery), stamp: stampOf(job.delivery, attempt - 1) };
      if (blocker.until <= wallNow) {
        // A drain must not spend its requests on waiting for it.
        const delayMs = Math.max(HELD_DELAY_MS, context.budget?.unawaitedDelayMs ?? 0);
        state.addVerdict(job, { kind: "retry", delayMs, isFree: true }, now);
        continue;
      }
      state.addVerdict(
        job,
        blocked.has(key) ? BACK_IN_LINE : blocking(blocker, platform.randomId(), wallNow),
        now,
      );
      blocked.add(key);
    }
  }

  readonly #send: Send = (verb, call) => {
    const { platform, context, state } = this.#deps;
    return withDeadline(platform, state.options.settings.requestTimeoutMs, context.broker.name, verb, call());
  };
}

function mayHaveToWait(delivery: Delivery): boolean {
  return delivery.key !== undefined || holdNamesOf(delivery).length > 0;
}

function blocking(blocker: Blocker, version: string, wallNow: number): Verdict {
  const report = { name: PAUSES + version, version, value: JSON.stringify(blocker), dueInMs: 0 };
  const delayMs = Math.ceil(blocker.until - wallNow);
  return { kind: "retry", delayMs, isFree: true, keepsTurn: true, writes: [report] };
}
