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
  "8689419b": [
    {
      reason: "Jobs that fan out run one at a time, so connections idle during a job's last requests",
      factor: 1.75,
      losses: [
        "only fansOut, bounded, fansOut: ms",
        "only fansOut, lasting, fansOut: ms",
        "seed 6, bounded, fansOut: ms",
        "seed 6, lasting, fansOut: ms",
        "seed 9, bounded, fansOut: ms",
        "seed 9, lasting, fansOut: ms",
        "seed 27, bounded, fansOut: ms",
        "seed 27, lasting, fansOut: ms",
        "seed 30, bounded, fansOut: ms",
        "seed 30, lasting, fansOut: ms",
        "seed 33, bounded, fansOut: ms",
        "seed 33, lasting, fansOut: ms",
        "seed 38, lasting, fansOut: ms",
      ],
    },
    {
      reason: "By either rule, a few more chains wait for a connection. All seeds have 362 failures, not 349",
      factor: 5,
      losses: [
        "seed 6, bounded, chains: failed",
        "seed 6, lasting, chains: failed",
        "seed 21, bounded, chains: failed",
        "seed 21, lasting, chains: failed",
        "seed 30, lasting, chains: failed",
      ],
    },
    {
      reason: "A new queue's first job starts alone. That shifts all later times, and other figures fall",
      factor: 1.55,
      losses: [
        "seed 1, bounded, chains: failed",
        "seed 2, bounded, medium: burst",
        "seed 4, bounded, rare: burst",
        "seed 6, lasting, rare: failed",
        "seed 9, lasting, enqueues: requests",
        "seed 12, lasting, late: burst",
        "seed 15, lasting, quick: ms",
        "seed 16, bounded, rare: burst",
        "seed 22, lasting, quick: ms",
        "seed 24, lasting, late: requests",
        "seed 24, lasting, medium: requests",
        "seed 24, lasting, quick: requests",
        "seed 28, bounded, rare: burst",
        "seed 28, lasting, rare: ms",
        "seed 28, lasting, rare: burst",
        "seed 28, lasting, streams: ms",
        "seed 31, bounded, chains: failed",
        "seed 31, lasting, chains: failed",
        "seed 32, bounded, quick: ms",
        "seed 36, lasting, quick: ms",
        "seed 39, bounded, streams: burst",
        "seed 39, lasting, streams: burst",
      ],
    },
  ],
};
