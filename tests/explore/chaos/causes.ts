/**
 * Explains why a job ran again: compares each repeat with the recorded disturbances of the job's earlier
 * worker.
 *
 * @module
 */
import type { Note } from "./notes.ts";
import { FROZEN, KILLED, STALLED, STOPPED, type Trouble } from "./troubles.ts";

export interface Repeat {
  readonly id: string;
  /** The process that ran it before, and when the two runs began. */
  readonly holder: string;
  readonly fromMs: number;
  readonly againMs: number;
  /** The cause in a few words. Undefined if no disturbance explains the repeat. */
  readonly cause: string | undefined;
  /**
   * Details for finding an unknown cause: the records of the job and of its worker, with times since the
   * start of the run.
   */
  readonly trail: readonly string[];
}

export interface CauseAccount {
  readonly notes: readonly Note[];
  readonly troubles: readonly Trouble[];
  /** Jobs that are not meant to be repeated. */
  readonly isAsked: (id: string) => boolean;
  readonly leaseMs: number;
  /** True if a frozen process can block others, because it may hold the file's lock. */
  readonly sharesLock: boolean;
  /**
   * For how long before it is killed a server may forget deliveries and confirmed acks, in milliseconds. 0 if
   * it forgets nothing.
   */
  readonly forgetsMs: number;
  /**
   * True if released and retried jobs are copies that are stored before the original ends. A crash between
   * the two leaves both.
   */
  readonly movesByCopy: boolean;
}

/** The facts about a run of a job, and the beginning of the next one. */
interface Run {
  readonly holder: string;
  readonly fromMs: number;
  readonly againMs: number;
  /** True if the next run has a higher attempt, as after a second delivery of the same copy. */
  readonly countsOn: boolean;
  /** True if the notes show that another message has brought the next run. */
  readonly hasOtherMessage: boolean;
  /** When the holder's ack was confirmed, if it was. This may be after the next run began. */
  readonly ackedMs: number | undefined;
  readonly wasLost: boolean;
  /** When its enqueue was confirmed, if it was. */
  readonly acceptedMs: number | undefined;
}

export const FORGOTTEN = "acked, but its server ended before it stored the ack";
export const HANDED_OUT_AGAIN =
  "its server was killed before it stored that the job was held, and handed it out again before the ack";
export const TWOFOLD = "released before, and both its copy and its original were left";
export const ENQUEUED_AGAIN =
  "finished before its enqueue had a reply; the enqueue was repeated after the server had forgotten its id";

/** Explains each run after a job's first. */
export function explain(account: CauseAccount): Repeat[] {
  const notesOf = new Map<string, Note[]>();
  for (const note of account.notes) {
    if (!account.isAsked(note.id)) continue;
    const notes = notesOf.get(note.id);
    if (notes === undefined) notesOf.set(note.id, [note]);
    else notes.push(note);
  }
  const stalls = account.notes
    .filter(({ word }) => word === "stall")
    .map(
      ({ by, atMs, attempt }): Trouble => ({
        kind: STALLED,
        whom: by,
        fromMs: atMs - attempt,
        toMs: atMs,
      }),
    );
  const troubles = [...account.troubles, ...stalls];
  return [...notesOf].flatMap(([id, notes]) => {
    const starts = notes.filter(({ word }) => word === "start").sort((a, b) => a.atMs - b.atMs);
    return starts.slice(1).map((again, index): Repeat => {
      const first = starts[index] as Note;
      const run = runOf(first, again, notes);
      // A process that was frozen after it claimed a job may start it after the next worker.
      const isOvertaken = again.attempt < first.attempt;
      const overtaken = isOvertaken ? causeOf(runOf(again, first, notes), troubles, account) : undefined;
      const cause = overtaken ?? causeOf(run, troubles, account);
      const trail = cause === undefined ? trailOf(run, again.by, notes, troubles) : [];
      return {
        id,
        holder: first.by,
        fromMs: first.atMs,
        againMs: again.atMs,

        cause,
        trail,
      };
    });
  });
}

function trailOf(
  { holder, fromMs, againMs }: Run,
  next: string,
  notes: readonly Note[],
  troubles: readonly Trouble[],
): string[] {
  const seen = (ms: number) => `${ms - fromMs} ms`;
  const near = troubles.filter((one) => one.toMs >= fromMs - NEAR_MS && one.fromMs <= againMs);
  const those = new Set(["server", "machine", holder, placeOf(holder), next, placeOf(next)]);
  return [
    ...notes.map(
      ({ word, by, atMs, attempt, message }) =>
        `${seen(atMs)}: ${word} by ${by}, ${attempt}${message ? `, message ${message}` : ""}`,
    ),
    ...near
      .filter(({ whom }) => those.has(whom))
      .map((one) => `${seen(one.fromMs)} to ${seen(one.toMs)}: ${one.whom} ${one.kind}`),
  ];
}

function runOf(first: Note, again: Note, notes: readonly Note[]): Run {
  const own = notes.filter(({ by, atMs }) => by === first.by && atMs >= first.atMs);
  return {
    holder: first.by,
    fromMs: first.atMs,
    againMs: again.atMs,
    countsOn: again.attempt > first.attempt,
    hasOtherMessage: Boolean(first.message && again.message && first.message !== again.message),
    ackedMs: own.find(({ word }) => word === "ack")?.atMs,
    wasLost: own.some(({ word }) => word === "lost"),
    acceptedMs: notes.find(({ word }) => word === "accepted")?.atMs,
  };
}

function causeOf(run: Run, troubles: readonly Trouble[], account: CauseAccount): string | undefined {
  const { againMs, ackedMs } = run;
  const { forgetsMs } = account;
  if (ackedMs === undefined) return lostLease(run, troubles, account);
  const cause =
    ackedMs <= againMs ? forgotten(ackedMs, run, troubles, forgetsMs) : lostLease(run, troubles, account);
  return cause ?? handedOutAgain(ackedMs, run, troubles, forgetsMs) ?? twofold(run, troubles, account);
}

/** Returns why the holder no longer had the job when it ran again. */
function lostLease(run: Run, troubles: readonly Trouble[], account: CauseAccount): string | undefined {
  const { holder, fromMs, againMs } = run;
  const { leaseMs, sharesLock } = account;
  const find = (whom: string, since: number, is: (kind: string) => boolean = () => true) =>
    troubles.find((one) => one.whom === whom && is(one.kind) && one.toMs >= since && one.fromMs <= againMs);
  if (find(holder, fromMs, (kind) => kind === KILLED) !== undefined) return "its holder was killed";
  // A running worker must have learned that its lease was lost: its verdict was refused or never sent.
  const diedLater = troubles.some(
    ({ whom, kind, toMs }) => whom === holder && kind === KILLED && toMs > fromMs,
  );
  if (!run.wasLost && !diedLater) return undefined;
  // The last request of the worker that certainly reached the broker may be a whole lease old.
  const since = fromMs - leaseMs;
  if (find(holder, since, (kind) => kind === FROZEN) !== undefined)
    return "its holder stood still past its lease";
  const server = find("server", since);
  if (server !== undefined) return `the server was ${server.kind}`;
  const network = find(placeOf(holder), fromMs) ?? find(placeOf(holder), since);
  if (network !== undefined) return `the network: ${network.kind}`;
  if (
    sharesLock &&
    troubles.some((one) => one.kind === FROZEN && one.toMs >= since && one.fromMs <= againMs)
  ) {
    return "another process stood still with the file's lock";
  }
  if (find(holder, since, (kind) => kind === STALLED) !== undefined) return `its holder was ${STALLED}`;
  return find("machine", since) === undefined ? undefined : STALLED;
}

/** Returns why a job with a confirmed ack came again from a server that forgets something when it ends. */
function forgotten(
  ackedMs: number,
  { fromMs, acceptedMs, againMs }: Run,
  troubles: readonly Trouble[],
  forgetsMs: number,
): string | undefined {
  if (forgetsMs === 0) return undefined;
  const ends = troubles.filter(
    ({ whom, kind }) => whom === "server" && (kind === KILLED || kind === STOPPED),
  );
  for (const { kind, fromMs: endedMs } of ends) {
    if (endedMs > againMs) continue;
    // During its shutdown the server may also forget acks.
    const untilMs = ackedMs + (kind === KILLED ? forgetsMs : 0);
    if (endedMs >= ackedMs - ANSWER_MS && endedMs <= untilMs) return FORGOTTEN;
  }
  // An enqueue without a reply may be repeated until its producer dies. A restarted server only knows the ids
  // of jobs that it still has.
  const unansweredMs = Math.min(acceptedMs ?? againMs, againMs);
  const isSentAgain =
    unansweredMs >= ackedMs &&
    ends.some(({ fromMs: endedMs }) => endedMs >= fromMs - NEAR_MS && endedMs <= unansweredMs);
  return isSentAgain ? ENQUEUED_AGAIN : undefined;
}

/** Returns why a job with a confirmed ack came again, if a killed server may have forgotten its delivery. */
function handedOutAgain(
  ackedMs: number,
  { fromMs, againMs }: Run,
  troubles: readonly Trouble[],
  forgetsMs: number,
): string | undefined {
  if (forgetsMs === 0) return undefined;
  const untilMs = Math.min(ackedMs, againMs, fromMs + forgetsMs);
  const wasKilled = troubles.some(
    (one) =>
      one.whom === "server" &&
      one.kind === KILLED &&
      one.fromMs >= fromMs - HANDED_OUT_MS &&
      one.fromMs <= untilMs,
  );
  return wasKilled ? HANDED_OUT_AGAIN : undefined;
}

/**
 * Returns why a job with a confirmed ack came again, although its lease cannot have expired, its attempts did
 * not continue or another message brought it: there were two copies. It is not known who made the second one,
 * but some process was cut off.
 */
function twofold(
  { fromMs, againMs, countsOn, hasOtherMessage }: Run,
  troubles: readonly Trouble[],
  { leaseMs, movesByCopy }: CauseAccount,
): string | undefined {
  const mayBeTheSame = !hasOtherMessage && countsOn && againMs - fromMs > leaseMs - HANDED_OUT_MS;
  if (!movesByCopy || mayBeTheSame) return undefined;
  const isCutOff = troubles.some((one) => one.toMs >= againMs - 2 * leaseMs && one.fromMs <= fromMs);
  return isCutOff ? TWOFOLD : undefined;
}

/** The longest time between a delivery and the job's start, in milliseconds. */
const HANDED_OUT_MS = 200;

/** How far back to look for details before a run, in milliseconds. */
const NEAR_MS = 5_000;

/** Returns the place of a process. */
function placeOf(process: string): string {
  return process.slice(0, process.lastIndexOf("."));
}

/** How much later than the server's confirmation its arrival may be recorded, in milliseconds. */
const ANSWER_MS = 1_000;

/** Returns how often each cause occurred, the most frequent first. */
export function tally(repeats: readonly Repeat[]): (readonly [cause: string, count: number])[] {
  const counts = new Map<string, number>();
  for (const { cause = "unexplained" } of repeats) counts.set(cause, (counts.get(cause) ?? 0) + 1);
  return [...counts].sort(([, a], [, b]) => b - a);
}
