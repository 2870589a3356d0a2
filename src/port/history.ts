/**
 * The part of the contract that keeps a queue's history. It needs the capabilities `history` and `exchange`.
 *
 * To the broker, a history is a list of texts, which it never parses. Workers add entries of about 100 bytes
 * with their exchanges. Now and then one of them replaces the entries by a summary, usually of up to 24 kB.
 * Entries are printable ASCII and not empty. A broker that runs JavaScript can use `writeHistory` from the
 * adapter kit.
 *
 * @module
 */

/** An exchange returns the history whenever its length is a multiple of this. */
export const SUMMARIZE_EVERY = 32;

/** The most entries of a history. A multiple of {@linkcode SUMMARIZE_EVERY}. */
export const MAX_HISTORY_ENTRIES = 512;

/**
 * Changes a history: first `replace`, then `add`. If the broker has no room for it, the rest of the exchange
 * should go on.
 */
export interface HistoryWrite {
  /**
   * Replaces the first `count` entries by the one entry `by`, if the first entry starts with `ifStartsWith`.
   * Otherwise another worker was faster, and nothing is replaced. `count` is at least 1.
   */
  readonly replace?:
    | { readonly ifStartsWith: string; readonly count: number; readonly by: string }
    | undefined;
  /**
   * The entry to add at the end, unless there are {@linkcode MAX_HISTORY_ENTRIES} already. A repeated call
   * adds it again, because readers skip repeats.
   */
  readonly add: string;
}

/** The part of an exchange that writes history. It may be the only part. */
export interface HistoryRequest {
  readonly history?: HistoryWrite | undefined;
}

export interface HistoryReply {
  /**
   * All entries, oldest first. Set only if the request wrote history, and their number is now a multiple of
   * {@linkcode SUMMARIZE_EVERY}.
   */
  readonly history?: readonly string[] | undefined;
}
