/**
 * Passes a cancel on to a run's descendants, so that none begins before the run gets a worker. They get the
 * signal that their parent would send, and the parent still waits for them and undoes their work.
 *
 * @module
 */

import type { FullQueue, JobRef, PeekedJob } from "../broker.ts";
import { KEPT_HEADER } from "../define/checked.ts";
import { BrokerError, BrokerRefusedError } from "../errors.ts";
import type { FullTarget } from "../job/control_target.ts";
import { JobEnds } from "../job/ends/job_ends.ts";
import { openExisting } from "../job/open_existing.ts";
import { CHILDREN_HOLD_MS, setHold } from "../job/paused_keys/holds.ts";
import { readSaved, type Saved } from "../job/saved.ts";
import { entriesOf } from "./journal/details.ts";
import { isMessage, starterIn, unreadIn, withEarly } from "./journal/inbox.ts";
import { Journal } from "./journal/journal.ts";
import { controlValue, hasCancel } from "./journal/signals.ts";
import { beginning, generationOf } from "./keys.ts";

/** If a run has more children in one queue, they are held instead. That takes two requests for all. */
const MAX_SIGNALLED = 500;
const REQUESTS_PER_CHILD = 2;
/** The number of children that are signalled at the same time. */
const AT_ONCE = 25;

/** How far a cancel has come in one unfinished job. */
interface CancelProgress {
  readonly job: PeekedJob;
  /** True if it has the signal, or its worker has stored the cancel. */
  readonly isCancelled: boolean;
  /** True if its worker may not know of the cancel yet, or a message will begin its next run. */
  readonly mayGoOn: boolean;
  readonly children: readonly JobRef[];
  readonly generation: string;
}

export async function progressOf(queue: FullQueue, job: PeekedJob): Promise<CancelProgress> {
  const saved = readSaved(job.saved);
  const messages = withEarly(saved, job.signals ?? []).filter(isMessage);
  const kind = job.state === "delayed" && !saved.listed && saved.awaits?.[0]?.kind;
  // An idle run's journal is not read, because it would show neither children nor a cancel.
  const isIdle = (kind === "sleep" || kind === "signal") && messages.length === 0;
  const journal = isIdle ? new Journal([]) : await journalOf(queue, saved);
  const hasNextRun = starterIn(journal, unreadIn(journal, messages)) !== undefined;
  const hasHalted = journal.halt?.reason === "cancelled" && !journal.isFinished;
  return {
    job,
    isCancelled: hasHalted || hasCancel(job.signals ?? []),
    mayGoOn: (job.state === "held" && !hasHalted) || hasNextRun,
    children: journal.children.map(({ queue = "", id = "" }) => ({ queue, id })),
    generation: generationOf(journal),
  };
}

/** Returns an empty journal if the stored one is damaged. */
async function journalOf(queue: FullQueue, saved: Saved): Promise<Journal> {
  if (saved.run === undefined) return new Journal([beginning(0, "", saved.inherits)]);
  try {
    return new Journal(await entriesOf(queue, saved));
  } catch (error) {
    if (error instanceof BrokerError) throw error;
    return new Journal([]);
  }
}

/** The cancels of one call or one page. They share their requests. */
export class Cancellation {
  /** True if the runs were searched before. Those that are cancelled already then get no further signal. */
  readonly isRepeat: boolean;
  /** True once it has met a job that may still start or enqueue others. */
  mayGoOn = false;
  /** True once it has met work that was new or on the move. More of that may have passed the search. */
  isUnsure = false;
  #spentRequests = 0;
  readonly #opened = new Map<string, Promise<FullQueue | undefined>>();

  constructor(isRepeat = false) {
    this.isRepeat = isRepeat;
  }

  /** Call when a run has its cancel. */
  async passOn(target: FullTarget, { job, mayGoOn, children, generation }: CancelProgress): Promise<void> {
    const { queue: own, platform } = target;
    this.mayGoOn ||= mayGoOn;
    for (const [name, some] of Map.groupBy(children, ({ queue }) => queue)) {
      const queue = name === own.name ? own : await this.#open(target, name);
      if (queue === undefined) continue;
      const ends = target.ends && new JobEnds({ queue, platform, keepDone: undefined });
      const theirs = { ...target, queue, ends };
      const requests = this.#spentRequests + some.length * REQUESTS_PER_CHILD;
      // Most of an invocation's requests are left to the caller.
      if (some.length <= MAX_SIGNALLED && requests <= platform.limits.requests / 4) {
        this.#spentRequests = requests;
        while (some.length > 0) {
          const asked = await Promise.all(
            some.splice(0, AT_ONCE).map(({ id }) => this.#cancelChild(theirs, id)),
          );
          // Records their ends here.
          // The parent's verdict will delete these children, but cannot write in their queue.
          await ends?.recordCancelled(asked.flat().filter(({ headers }) => KEPT_HEADER in headers));
        }
      } else {
        // The hold reaches neither grandchildren nor the children that are running.
        this.mayGoOn = true;
        const of = `parent ${own.name}|${job.id} ${generation}` as const;
        await setHold(theirs, { of, until: platform.wallNow() + CHILDREN_HOLD_MS });
      }
    }
  }

  /** Returns the child, if it has got its cancel now. */
  async #cancelChild(target: FullTarget, id: string): Promise<PeekedJob[]> {
    const { queue, platform } = target;
    const job = await queue.find(id);
    if (job === undefined || job.state === "done" || job.state === "dead") return [];
    const progress = await progressOf(queue, job);
    if (!progress.isCancelled) {
      const signal = controlValue({ action: "cancel" });
      const result = await queue.signal(id, `~${platform.randomId()}`, signal, undefined, true);
      if (result === "full") this.mayGoOn = true;
      else if (result !== "delivered" && result !== "repeated") return [];
    }
    await this.passOn(target, progress);
    return progress.isCancelled ? [] : [job];
  }

  /** Resolves to undefined if the queue is gone, or the caller has no right to it. */
  #open({ broker }: FullTarget, name: string): Promise<FullQueue | undefined> {
    const open = async (): Promise<FullQueue | undefined> => {
      try {
        return await openExisting(broker, name);
      } catch (error) {
        if (!(error instanceof BrokerRefusedError)) throw error;
        this.mayGoOn = true;
        return undefined;
      }
    };
    const opening = this.#opened.get(name) ?? open();
    this.#opened.set(name, opening);
    return opening;
  }
}
