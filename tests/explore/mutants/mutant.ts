/**
 * A mutant: the project without one guard. A test must fail because of it.
 *
 * @module
 */
export interface Mutant {
  readonly name: string;
  /** The promise that the guard protects. */
  readonly loses: string;
  readonly file: string;
  /** Must occur exactly once in the file. */
  readonly search: string;
  readonly replace: string;
  /** The test files. At least one must fail. */
  readonly tests: readonly string[];
}
