/**
 * Compares the notes and dead letters of a chaos run with the promises.
 *
 * @module
 */
import type { Note } from "./notes.ts";
import { POISON_ATTEMPTS } from "./settings.ts";

export interface DeadLetter {
  readonly id: string;
  readonly error: string;
}

export interface Findings {
  /** Jobs whose enqueue was confirmed. */
  readonly jobs: number;
  /** Accepted jobs that kill their worker. */
  readonly poison: number;
  /** Accepted innocent jobs that no handler finished. */
  readonly lost: readonly string[];
  /** Wrong dead letters: innocent jobs, missing ones that kill their worker, or wrong reasons. */
  readonly untrue: readonly string[];
  /** The most starts of a job that kills its worker. More than its attempts would mean an uncounted one. */
  readonly poisonStarts: number;
  /** Innocent jobs that started more than once. */
  readonly repeats: number;
  /** Innocent jobs that started again although their ack was confirmed. */
  readonly afterAck: readonly string[];
  /** Jobs whose ack was confirmed to more than one process. */
  readonly ackedTwice: readonly string[];
  /** The longest time in which no handler started or ended, in milliseconds. */
  readonly longestGapMs: number;
  /** When it began, in Unix milliseconds. */
  readonly longestGapFromMs: number;
  /** The same after the faults had ended. */
  readonly gapAfterMs: number;
}

export interface Account {
  readonly notes: readonly Note[];
  readonly deadWork: readonly DeadLetter[];
  readonly deadPoison: readonly DeadLetter[];
  /** When the faults ended, and when the last job was settled, in Unix milliseconds. */
  readonly calmAtMs: number;
  readonly drainedAtMs: number;
  /** True if only deliveries that reached a worker count as attempts. */
  readonly countsExactly: boolean;
}

/** If lost deliveries count too, a job can have more attempts than allowed. */
function isTrue(reason: string, countsExactly: boolean): boolean {
  const [, attempt, of] = /vanished during attempt (\d+) of (\d+);/.exec(reason) ?? [];
  if (Number(of) !== POISON_ATTEMPTS) return false;
  return countsExactly ? Number(attempt) === POISON_ATTEMPTS : Number(attempt) >= POISON_ATTEMPTS;
}

/** Evaluates a run. */
export function judge(account: Account): Findings {
  const { notes, deadWork, deadPoison, calmAtMs, drainedAtMs, countsExactly } = account;
  const of = (word: Note["word"]) => notes.filter((note) => note.word === word);
  const accepted = new Set(of("accepted").map(({ id }) => id));
  const poison = new Set(of("acceptedPoison").map(({ id }) => id));
  const ended = new Set(of("end").map(({ id }) => id));
  const dead = new Set(deadPoison.map(({ id }) => id));
  const starts = new Map<string, number[]>();
  for (const { id, atMs } of of("start")) starts.set(id, [...(starts.get(id) ?? []), atMs]);
  const repeated = [...starts].filter(([id, times]) => times.length > 1 && !poison.has(id) && !dead.has(id));
  const ackers = new Map<string, Set<string>>();
  for (const { id, by } of of("ack")) ackers.set(id, (ackers.get(id) ?? new Set()).add(by));
  return {
    jobs: accepted.size + poison.size,
    poison: poison.size,
    lost: [...accepted].filter((id) => !ended.has(id)),
    untrue: [
      // No innocent job may become a dead letter, because it has more attempts than a run has faults.
      ...deadWork.map(({ id, error }) => `${id}: ${error}`),
      ...[...poison].filter((id) => !dead.has(id)).map((id) => `${id}: no dead letter`),
      ...deadPoison
        .filter(({ error }) => !isTrue(error, countsExactly))
        .map(({ id, error }) => `${id}: ${error}`),
    ],
    poisonStarts: Math.max(0, ...[...dead].map((id) => starts.get(id)?.length ?? 0)),
    repeats: repeated.length,
    afterAck: repeated
      .map(([id]) => id)
      .filter((id) => beganAfterAck(notes.filter((note) => note.id === id))),
    ackedTwice: [...ackers].filter(([, by]) => by.size > 1).map(([id]) => id),
    ...gaps(
      [...of("start"), ...of("end")].map(({ atMs }) => atMs),
      calmAtMs,
      drainedAtMs,
    ),
  };
}

/**
 * True if a job was handed out again after its ack was confirmed. An earlier attempt may begin that late too,
 * if its process was frozen since it claimed the job.
 */
function beganAfterAck(notes: readonly Note[]): boolean {
  const inOrder = notes.toSorted((a, b) => a.atMs - b.atMs);
  const ack = inOrder.findIndex(({ word }) => word === "ack");
  if (ack < 0) return false;
  const acked = inOrder.slice(0, ack).findLast(({ word, by }) => word === "start" && by === inOrder[ack]?.by);
  return inOrder.slice(ack).some(({ word, attempt }) => word === "start" && attempt >= (acked?.attempt ?? 0));
}

function gaps(
  progress: readonly number[],
  calmAtMs: number,
  drainedAtMs: number,
): Pick<Findings, "longestGapMs" | "longestGapFromMs" | "gapAfterMs"> {
  const times = [...progress, drainedAtMs].sort((a, b) => a - b);
  let longestGapMs = 0;
  let gapAfterMs = 0;
  let last = times[0] ?? drainedAtMs;
  let longestGapFromMs = last;
  for (const time of times) {
    if (time - last > longestGapMs) {
      longestGapMs = time - last;
      longestGapFromMs = last;
    }
    if (time > calmAtMs) gapAfterMs = Math.max(gapAfterMs, time - Math.max(last, calmAtMs));
    last = time;
  }
  return { longestGapMs, longestGapFromMs, gapAfterMs };
}
