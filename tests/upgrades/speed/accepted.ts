/**
 * The losses that are worth their gain, by the release that they are compared with.
 *
 * @module
 */
interface AcceptedLosses {
  readonly reason: string;
  /** Each figure may be this many times the release's. */
  readonly factor: number;
  readonly losses: readonly string[];
}

export const ACCEPTED: Readonly<Record<string, readonly AcceptedLosses[]>> = {};
