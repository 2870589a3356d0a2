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

export const ACCEPTED: Readonly<Record<string, readonly AcceptedLosses[]>> = {
  "32f92b50": [
    {
      reason:
        "Until a quarter of the first 50 jobs have ended, they look slow and get small claims. The queue is as fast",
      factor: 1.2,
      losses: ["seed 14, worker, local: requests"],
    },
    {
      reason:
        "Claiming ahead shifts the order of starts. So the clients of 4 of 340 jobs time out, instead of 2",
      factor: 2,
      losses: ["seed 32, lasting, chains: failed"],
    },
  ],
};
