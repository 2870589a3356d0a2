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
  "8ee1cb49": [
    {
      reason:
        "Jobs with several requests start more carefully, so shares shift. Another queue ends sooner or fails less",
      factor: 1.2,
      losses: [
        "seed 3, bounded, chains: ms",
        "seed 3, lasting, chains: ms",
        "seed 9, bounded, fansOut: ms",
        "seed 9, lasting, fansOut: ms",
        "seed 12, lasting, late: ms",
        "seed 21, lasting, late: ms",
        "seed 38, bounded, chains: ms",
        "seed 38, lasting, chains: ms",
      ],
    },
    {
      reason:
        "Queues keep connections for their first jobs. This costs 5 s, and a neighbour fails a tenth as often",
      factor: 1.8,
      losses: ["seed 6, bounded, quick: ms", "seed 6, lasting, quick: ms"],
    },
    {
      reason: "Fewer jobs start together, so fewer share a claim. Far fewer of their requests time out",
      factor: 1.2,
      losses: [
        "only chains, lasting, chains: requests",
        "seed 10, lasting, chains: requests",
        "seed 19, lasting, chains: requests",
        "seed 36, lasting, chains: requests",
      ],
    },
    {
      reason: "The queue is over three times as fast",
      factor: 1.2,
      losses: ["seed 7, bounded, enqueues: requests"],
    },
    {
      reason:
        "Small counts shift with the order of starts. Over all mixes, bursts stay level and failures fall",
      factor: 1.5,
      losses: [
        "seed 2, lasting, medium: burst",
        "seed 8, lasting, rare: burst",
        "seed 25, bounded, medium: burst",
        "seed 28, lasting, streams: burst",
        "seed 21, lasting, late: failed",
      ],
    },
  ],
};
