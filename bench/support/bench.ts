/**
 * The parts of a bench: a name, a title, and a function that reports rows.
 *
 * @module
 */

/**
 * The size of a run. `full` gives the steadiest figures, `quick` gives rough ones. `tiny` only checks
 * that the bench works.
 */
export type Size = "full" | "quick" | "tiny";

/** The value that a figure has to reach. */
export interface Bar {
  /** As printed: `at most 0.07`. */
  readonly text: string;
  readonly met: boolean;
}

/** A figure. */
export interface Row {
  readonly case: string;
  readonly value: number;
  readonly unit: string;
  /** The figure that it is compared with. */
  readonly against?: string;
  /** This figure divided by the other one. */
  readonly ratio?: number;
  readonly bar?: Bar;
}

/** The options that only the bench `edge` takes. */
export interface EdgeChoice {
  /** Matches the names of the cases to run. Default: all. */
  readonly cases?: RegExp;
  /** The root of another checkout of Eddy, which is measured too. */
  readonly checkout?: string;
}

export interface Context extends EdgeChoice {
  readonly size: Size;
  /** How often each contender runs. Its figure is the median. */
  readonly rounds: number;
  /** Returns the number for the size of this run. */
  pick<T>(full: T, quick: T, tiny: T): T;
  row(row: Row): void;
  /** Adds a sentence below the table, such as how a figure was measured. */
  note(text: string): void;
  /** Prints what is running now. */
  progress(text: string): void;
}

export interface Bench {
  readonly name: string;
  readonly title: string;
  run(context: Context): Promise<void>;
}

export function atLeast(value: number, bar: number, unit = ""): Bar {
  return { text: `at least ${bar}${unit}`, met: value >= bar };
}

export function atMost(value: number, bar: number, unit = ""): Bar {
  return { text: `at most ${bar}${unit}`, met: value <= bar };
}
