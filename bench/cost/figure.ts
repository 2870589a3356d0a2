/**
 * A measured cost.
 *
 * @module
 */

export interface Figure {
  /** As in the tables of docs/reference/costs.md. */
  readonly name: string;
  readonly value: number;
  /** The most that it should be. */
  readonly most?: number | undefined;
}
