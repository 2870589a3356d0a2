/**
 * Finds the accepted work that is lost with a dead letter, so that `keepDead` can report it.
 *
 * @module
 */
import { type FullQueue, type GroupRef, type JobRef, MEMBER_HEADER, type PeekedJob } from "../../broker.ts";
import { readMembership } from "../../job/groups/headers.ts";
import { shownGroupId } from "../../job/groups/ids.ts";
import { UnreadableJournalError } from "../../job/journal_faults.ts";
import { readJournal } from "../../job/pages.ts";
import { readSaved, type Saved } from "../../job/saved.ts";
import { parentOf } from "../../job/waits/answers.ts";
import { waitingFor } from "../../job/waits/details.ts";
import { shownId } from "../../names.ts";
import type { Send } from "../../util/async.ts";
import { readMessage, unreadIn, withEarly } from "../journal/inbox.ts";
import { Journal } from "../journal/journal.ts";
import { newControls, unreadSignals } from "../journal/signals.ts";

/** One report names at most this many signals and messages. */
const MAX_NAMED_UNREAD = 10;

interface LossesDeps {
  readonly queue: FullQueue;
  readonly send: Send;
  /** True to take the signals from the peek, which saves a request for each job. */
  readonly trustsPeek: boolean;
  openToRead(name: string): Promise<FullQueue>;
  report(id: string, message: string): void;
}

/** Serves one page of dead letters. It looks up and reports each group and each parent once. */
export class Losses {
  readonly #deps: LossesDeps;
  readonly #found = new Map<string, unknown>();
  readonly #reported = new Set<string>();

  constructor(deps: LossesDeps) {
    this.#deps = deps;
  }

  /** Call before the job is deleted. Returns a function that reports its losses, if it has any. */
  async prepareReport(job: PeekedJob): Promise<() => void> {
    const [membership, parent] = [job.headers[MEMBER_HEADER], parentOf(job)];
    const shared = [
      membership && (await this.#ofGroup(readMembership(membership))),
      parent && (await this.#ofParent(parent, job)),
    ];
    // Read last, so that few signals can arrive unreported between this lookup and the deletion.
    const unread = await this.#unread(job);
    return () => {
      const lost = [
        ...unread,
        ...shared.filter((one) => one && !this.#reported.has(one) && this.#reported.add(one)),
      ];
      if (lost.length > 0)
        this.#deps.report(job.id, `keepDead has deleted a dead letter, and with it ${lost.join(", ")}`);
    };
  }

  async #ofGroup({ queue, id }: GroupRef): Promise<string | undefined> {
    const loss = `the whenDone job of group ${shownGroupId(id)} in queue ${queue}`;
    const group = await this.#lookUp(loss, queue, async (opened) => (await opened.groups({ id }))[0]);
    if (group === "unknown") return `perhaps ${loss}`;
    return group?.onDead === "wait" && group.onCancelled === "cancel" ? loss : undefined;
  }

  async #ofParent({ queue, id }: JobRef, child: PeekedJob): Promise<string | undefined> {
    const loss = `a child that job ${shownId(id)} of queue ${queue} needs to go on`;
    const parent = await this.#lookUp(loss, queue, async (opened) => opened.find(id));
    if (parent === "unknown") return `perhaps ${loss}`;
    return parent && needs(parent, child) ? loss : undefined;
  }

  /** Reads once for each key. A queue that cannot be read must not keep dead letters from being deleted. */
  async #lookUp<T>(
    key: string,
    name: string,
    read: (queue: FullQueue) => Promise<T>,
  ): Promise<T | "unknown"> {
    const { queue, send, openToRead } = this.#deps;
    const call = async (): Promise<T> => read(name === queue.name ? queue : await openToRead(name));
    if (!this.#found.has(key))
      this.#found.set(key, await send("peek", () => call().catch(() => "unknown"), 2));
    return this.#found.get(key) as T | "unknown";
  }

  async #unread(peeked: PeekedJob): Promise<string[]> {
    const { queue, send, trustsPeek } = this.#deps;
    const job = trustsPeek ? peeked : await send("peek", () => queue.find(peeked.id, ["dead"]));
    const saved = readSaved(job?.saved);
    const signals = withEarly(saved, job?.signals ?? []);
    if (signals.length === 0) return [];
    const journal = await readJournal(saved, (query) =>
      send("readRecords", () => queue.readRecords(query)),
    ).then(
      ({ entries }) => new Journal(entries),
      (error) => (error instanceof UnreadableJournalError ? new Journal([]) : Promise.reject(error)),
    );
    const unread = [
      ...newControls(journal, signals).map(({ action }) => `a request to ${action}`),
      ...unreadSignals(journal, signals)
        .map(shownId)
        .flatMap((name) => (hasPlainJobRead(saved, name) ? [] : `the unread signal "${name}"`)),
      ...unreadIn(journal, signals).map((one) => `the unread message "${shownId(readMessage(one).name)}"`),
    ];
    const more = unread.splice(MAX_NAMED_UNREAD).length;
    return more > 0 ? [...unread, `${more} more`] : unread;
  }
}

/** A plain job has no journal. It saves the signal that ends a wait as a step. */
function hasPlainJobRead({ records }: Saved, name: string): boolean {
  const wait = records?.[`signal: ${name}`];
  return wait !== undefined && !wait.isEmpty;
}

/** True if the parent waits for the child, or has failed and would redrive the child if it were resumed. */
function needs(parent: PeekedJob, { id }: PeekedJob): boolean {
  if (parent.state === "dead") return !readSaved(parent.saved).reason || parentOf(parent) !== undefined;
  return waitingFor(parent)?.some(({ child }) => child?.id === id) ?? false;
}
