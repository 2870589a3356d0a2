/**
 * Keeps the jobs of paused keys from starting in one queue of a worker.
 *
 * @module
 */
import type { BrokerQueue, ClaimReply, RecordQueue, Verdict } from "../broker.ts";
import type { PauseKeyOptions } from "../define/job.ts";
import { type KnownPauses, pauseKey } from "../job/paused_keys/changes.ts";
import { type Blocker, markOf, PAUSES, readPauses, stampOf } from "../job/paused_keys/store.ts";
import { type Send, withDeadline } from "../util/async.ts";
import type { HandlerRunnerDeps } from "./handlers.ts";

const NONE: KnownPauses = { mark: "", ends: new Map() };
const BACK_IN_LINE: Verdict = { kind: "retry", delayMs: 0, isFree: true, keepsTurn: false };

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
    if (mark === this.#known.mark || deliveries.every(({ key }) => key === undefined)) return undefined;
    const store = { queue: queue as RecordQueue, platform, send: this.#send };
    if (state.worker.canAfford("optional", state))
      return readPauses(store).then(({ main, ends }) => {
        this.#known = { mark: markOf(main?.version), ends };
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
   * Returns the jobs of paused keys that have not started. The first of each key becomes a blocker. The
   * others join their key's line, so that a resume has few jobs to wake.
   */
  putBack(now: number): void {
    const { ends } = this.#known;
    if (ends.size === 0) return;
    const { platform, state } = this.#deps;
    const wallNow = platform.wallNow();
    const jobs = [...state.lastChances, ...state.waiting].filter(
      ({ delivery }) => (ends.get(delivery.key ?? "") ?? 0) > wallNow,
    );
    state.unqueue(jobs);
    state.taken -= jobs.length;
    const blocked = new Set<string>();
    for (const job of jobs) {
      const { id, key = "", attempt } = job.delivery;
      const blocker = { id, key, until: ends.get(key) as number, stamp: stampOf(job.delivery, attempt - 1) };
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

function blocking(blocker: Blocker, version: string, wallNow: number): Verdict {
  const report = { name: PAUSES + version, version, value: JSON.stringify(blocker), dueInMs: 0 };
  const delayMs = Math.ceil(blocker.until - wallNow);
  return { kind: "retry", delayMs, isFree: true, keepsTurn: true, writes: [report] };
}
