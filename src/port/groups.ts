/**
 * Groups: jobs that are followed by one more when all of them have ended. Full only.
 *
 * The queue of the members stores the group, which holds the pending job. The broker counts each
 * {@linkcode MemberEvent} in the step that causes it, and ignores events of groups that do not exist.
 * A group never expires. It ends in one of two ways, and is deleted then:
 *
 * - It **completes** when each member is done, expired or cancelled, or dead with `onDead: "continue"`. The
 *   broker adds the pending job.
 * - It is **cancelled** on request or by its policy. The broker drops the pending job. The members go on.
 *
 * In the pending job's queue, `find` shows it as delayed, without `dueAt`. `cancel` cancels its group, and
 * `runNow` completes it. A job with the same id comes first, unless it is dead or done. No other method sees
 * a pending job.
 *
 * @module
 */

/** The header of a member: `QUEUE|ID|GENERATION|TARGET`. See {@linkcode Membership}. */
export const MEMBER_HEADER = "eddy-group";

/**
 * The header of the job that follows a group: `|QUEUE|ID`. When the broker adds the job, it puts the counts
 * in front, with commas between them and in the order of {@linkcode GROUP_COUNTS}.
 */
export const AFTER_HEADER = "eddy-after";

/** How long a member's id stays taken after its end, in milliseconds. See `writeRecords`. */
export const KEEP_MEMBER_ID_MS = 3 * 86_400_000;

export const GROUP_COUNTS = ["size", "done", "dead", "cancelled", "expired"] as const;

/** The number of members, and how many have ended in each way. A redriven member is no longer dead. */
export type GroupCounts = Readonly<Record<(typeof GROUP_COUNTS)[number], number>>;

/** Names a group. */
export interface GroupRef {
  /** The queue that its members were enqueued to. */
  readonly queue: string;
  readonly id: string;
}

export interface Membership extends GroupRef {
  /** Starts at 0. Jobs that take one member's place together have its generation plus 1. */
  readonly generation: number;
  /** The queue of the pending job. */
  readonly target: string;
}

/**
 * How an acked member counts. A number says how many of the ack's jobs take its place: pending jobs of inner
 * groups. The size grows by that number minus 1.
 */
export type MemberAck = "done" | "expired" | "cancelled" | number;

/**
 * - `dead`, `revived`: the member became a dead letter, or was redriven.
 * - `cancelled`: `cancel` or `clear` deleted it.
 * - `discarded`: the same for a dead letter. With `onDead: "continue"` it still counts as dead.
 *
 * A member that is not added, because its id is taken, is `done`.
 */
export type MemberEvent = MemberAck | "dead" | "revived" | "discarded";

export interface GroupPolicy {
  readonly onDead: "wait" | "continue" | "cancel";
  readonly onCancelled: "continue" | "cancel";
}

/** A `FollowUp` as JSON. Its body is in `text`, or in `bytes` with a character for each byte. */
export interface PendingJob {
  readonly queue: string;
  readonly dedupeWindowMs: number;
  readonly job: {
    readonly id: string;
    readonly text?: string;
    readonly bytes?: string;
    readonly headers: Readonly<Record<string, string>>;
    readonly priority: "high" | "normal" | "low";
    readonly delayMs: number;
    readonly dedupe: boolean;
    readonly unique?: "untilStarted" | "latest" | undefined;
    readonly key?: string | undefined;
  };
}

/** A group to store. It can be written as JSON. */
export interface NewGroup extends GroupPolicy {
  readonly id: string;
  readonly counts: GroupCounts;
  readonly whenDone: PendingJob;
  /**
   * The pending job's membership of an outer group, as in {@linkcode MEMBER_HEADER}. It is `cancelled` with
   * this group. A job with `unique` may be replaced, so it has no such header and is `done` once it is added.
   */
  readonly outer?: string | undefined;
  /** Set while the group moves to another broker. Both brokers count then, and neither completes it. */
  readonly moving?: "out" | "in" | undefined;
}

export interface StoredGroup extends NewGroup {
  /** Unix milliseconds. */
  readonly createdAt: number;
}

/** Asks for one group, or for those whose ids come after `after`, in the order of their bytes. */
export type GroupQuery = { readonly id: string } | { readonly after: string; readonly limit: number };

export type GroupChange =
  /** Stores a group, unless it exists. */
  | { readonly kind: "open"; readonly id: string; readonly group: NewGroup }
  | { readonly kind: "cancel"; readonly id: string }
  /** Sets `moving` to `out`. */
  | { readonly kind: "leave"; readonly id: string }
  /** If `moving` is `in`, removes that mark and adds the counts. This may complete the group. */
  | { readonly kind: "arrive"; readonly id: string; readonly counts: GroupCounts }
  /** Deletes the group, with no effect on an outer one. */
  | { readonly kind: "forget"; readonly id: string };

export interface GroupMethods {
  /** Returns groups of this queue that have not ended. */
  groups(query: GroupQuery): Promise<readonly StoredGroup[]>;
  /** Changes a group of this queue. Returns true if it existed before. */
  changeGroup(change: GroupChange): Promise<boolean>;
}
