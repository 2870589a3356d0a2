/**
 * Jobs that wait for signals and for other jobs. Full only.
 *
 * Each job has a list of signals, from which only a wait can remove some. It stays with the job in every
 * state, also with a dead letter, and is deleted when the job is acked or deleted. A later job with the same
 * id starts with none. A waiting job is a delayed job that some signals make ready early.
 *
 * When `cancel`, `clear` or a message deletes a job that is not done, the broker sends messages in the same
 * step: `cancel` to each of its {@linkcode Wait.children}, and the answer {@linkcode GONE} to its parent.
 *
 * @module
 */

/** The header of a job that another one waits for: that parent's `QUEUE|ID`. */
export const PARENT_HEADER = "eddy-parent";

/** Among the names of a wait, this one stands for every name. */
export const ANY_SIGNAL = "~any~";

/**
 * Begins the value of an urgent signal or answer. Until a wait forgets that signal, its job is claimed whatever
 * `rate` and `perKey.rate` allow, and need not count for them. Its own delays, pauses, both `running` rules and
 * `ordered` still hold. Without `ordered`, it may change the order of its key's jobs.
 *
 * A broker may ignore a signal that came before the queue had a rate, or before the job died or was moved.
 */
export const URGENT = "! ";

/** The answer for a child that cannot give one. */
export const GONE = "gone";
/** Replaces an answer that would bring a job's signals above twice {@linkcode MOST_SIGNALS_LENGTH}. */
export const TOO_LARGE = "too-large";

/** `signal` keeps a job's names and values below this many characters. A broker may count bytes. */
export const MOST_SIGNALS_LENGTH = 250_000;
/** For how long a broker knows that a job with signals was acked, in milliseconds. */
export const ENDED_KNOWN_MS = 86_400_000;

/** The name has the form of a job's id. The value is well-formed text without control characters. */
export type Signal = readonly [name: string, value: string];

export interface JobRef {
  readonly queue: string;
  readonly id: string;
}

/** The part of a retry that makes the job wait. */
export interface Wait {
  /** A new signal with one of these names makes the job ready, like `runNow`. Holds for this delay only. */
  readonly names: readonly string[];
  /** How many signals the delivery had. If a later one has one of the names, the job is ready at once. */
  readonly seen: number;
  /** The jobs to cancel with this one. They stay in force until another wait replaces them. */
  readonly children: readonly JobRef[];
  /** True to ignore `children`, so that those of the last wait stay in force. */
  readonly keepsChildren?: boolean | undefined;
  /**
   * Removes the signals with these names from among the first `seen`. That frees their names and their
   * room. This comes before the verdict's messages.
   */
  readonly forgets?: readonly string[] | undefined;
}

/**
 * A message to the job that `queue` and `id` name. It takes effect once, if and only if its verdict does. It
 * may do so later, but not before the jobs and messages that its sender sent to that queue earlier.
 *
 * - `answer`: adds a signal whose name is the sender's id, even if the job has one of that name. If several
 *   jobs have the id, it goes to the one that lists the sender as a child.
 * - `cancel`: does what the method `cancel` does.
 * - `check`: if the job is absent, done or a dead letter, it answers {@linkcode GONE} to the sender.
 * - `revive`: like `check`, but a dead letter is made ready instead, as by `runNow`.
 */
export type JobMessage = JobRef &
  ({ readonly kind: "answer"; readonly value: string } | { readonly kind: "cancel" | "check" | "revive" });

/**
 * - `delivered`: the job has the signal now.
 * - `repeated`: it had one of this name, and keeps that.
 * - `full`: it has no room. See {@linkcode MOST_SIGNALS_LENGTH}.
 * - `ended`: it is kept as done, or it had signals and was acked within {@linkcode ENDED_KNOWN_MS}.
 * - `dead`: it is a dead letter, and the call has `unlessDead`.
 * - `unknown`: there is no such job, it is in a batch of `moveOut`, or it still waits for its group.
 */
export type SignalResult = "delivered" | "repeated" | "full" | "ended" | "dead" | "unknown";

export interface SignalMethods {
  /** True if `peek` shows the signals of dead letters, also without bodies. */
  readonly peeksSignals?: boolean | undefined;

  /**
   * Adds a signal to the job that `find` would return. Wakes the queue's watches if that makes the job ready.
   * It should not scan the queue.
   *
   * @param reserve lowers {@linkcode MOST_SIGNALS_LENGTH} by this many characters for this call.
   * @param unlessDead is true to add nothing to a dead letter with a saved text.
   */
  signal(
    id: string,
    name: string,
    value: string,
    reserve?: number,
    unlessDead?: boolean,
  ): Promise<SignalResult>;
}
