/**
 * Notes what a program does, and what the broker stores of it. It reads no journal, and only looks for the
 * program's own marks in the accepted requests: `<path>` is a step's value, and `[path]` a line of text.
 *
 * @module
 */
import type { Save, Verdict } from "../../../src/broker.ts";

const MARK = /<[\d/.!]+>|\[\d+\/[\d/.!]+\]/g;

function marksIn(text: string): string[] {
  return text.match(MARK) ?? [];
}

export class Ledger {
  /** The rules that were broken. */
  readonly faults: string[] = [];
  /** The marks that the broker has stored, in order. */
  readonly stored = new Set<string>();
  /** The idempotency key of each step and undo. */
  readonly keys = new Map<string, string>();
  /** The attempts of each step that have begun. */
  readonly attempts = new Map<string, number>();
  /** The steps, plain children and logs that have done their work. */
  readonly done = new Set<string>();
  /** The steps with an undo that have done their work. */
  readonly undoable = new Set<string>();
  /** The calls in a `run.race` whose value the last replay did not get. */
  readonly losers = new Set<string>();
  /** The undos that have done their work, in order. */
  readonly undone: string[] = [];
  /** The job of each run and plain child. */
  readonly jobs = new Map<string, string>();
  readonly signals = new Set<string>();

  readonly #earlier: ReadonlySet<string>;

  /** @param earlier the marks from before a restart, which a save may send again. */
  constructor(earlier: ReadonlySet<string> = new Set()) {
    this.#earlier = earlier;
  }

  store({ saved = "", writes = [] }: Verdict | Save): void {
    for (const text of [saved, ...writes.map(({ value = "" }) => value)])
      for (const mark of marksIn(text)) if (!this.#earlier.has(mark)) this.stored.add(mark);
  }

  begin(path: string, key: string): void {
    if (this.stored.has(`<${path}>`)) this.faults.push(`${path} ran after its value was stored`);
    for (const [other, its] of this.keys)
      if ((other === path) !== (its === key))
        this.faults.push(`${path} has the key ${key}, and ${other} ${its}`);
    this.keys.set(path, key);
    this.attempts.set(path, (this.attempts.get(path) ?? 0) + 1);
  }

  job(path: string, id: string): void {
    if ((this.jobs.get(path) ?? id) !== id) this.faults.push(`${path} has two jobs`);
    this.jobs.set(path, id);
  }

  /** Returns the paths that belong to this run itself, and not to its children. */
  static own(root: string, paths: Iterable<string>): string[] {
    return [...paths].filter((path) => path.startsWith(`${root}/`) && !path.includes("!", root.length));
  }
}
