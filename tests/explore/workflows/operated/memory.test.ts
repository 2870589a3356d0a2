/** Under an operator, no work is forgotten and no accepted request vanishes. `report.ts` says how to replay a seed. */
import { test } from "bun:test";
import { SimulatedPlatform } from "../../../../runtimes/simulated.ts";
import { sized } from "../../../support/sized.ts";
import { Dice } from "../program.ts";
import { Books } from "./books.ts";
import { Failover } from "./failover.ts";
import { FAULTS, Hosts } from "./hosts.ts";
import { play } from "./operator.ts";
import { expectNoViolation, type Played, seedsUpTo } from "./report.ts";
import { sharedOptions } from "./setup.ts";
import { stageOn } from "./stage.ts";
import { storyOf } from "./story.ts";

/** Rare stories that have shown a fault. */
const ONCE_FAILED = [3570, 4184, 4875, 5554, 8412, 9948, 21128, 24442];

/** The stories must cover these too. */
const MORE_CASES = [
  "again",
  "undone child",
  "lost writes",
  "unbegun descendant",
  "chain by key",
  "chain by tag",
  "cancel by key",
  "cancel by tag",
  "dropped with none",
  "dropped with group",
  "dropped with parent",
];

async function simulate(seed: number): Promise<Played> {
  const dice = new Dice(-seed);
  const usual = dice.pick(["calm", "calm", "faults", "faults", "failover"]);
  // In a failover the worker dies too. After lost writes it lives on, and its lease may still be valid.
  const losesWrites = seed % 10 === 9 || seed % 20 === 1 || seed % 40 === 3;
  const weather = losesWrites ? "lost writes" : usual;
  const isCalm = weather === "calm";
  const drainMs = dice.chance(0.25) ? (isCalm ? 1e8 : 5_000) : undefined;
  const story = storyOf(seed, isCalm);
  const platform = new SimulatedPlatform({ seed });
  const books = new Books(seed, () => platform.wallNow());
  const store = new Failover(books.now);
  const happen = <T extends string>(what: T): T => {
    books.covered.add(what);
    books.note(`HOST ${what}`);
    return what;
  };
  happen(weather);
  happen(drainMs ? "drains" : "workers");
  let faultsLeft = weather === "faults" ? 4 : 0;
  const latencyMs = dice.pick([0, 8]);
  const hosts = new Hosts({
    platform,
    library: new Map([[seed, books]]),
    stories: [story],
    hangMs: Infinity,
    shared: sharedOptions(isCalm ? 30_000 : 3_000, 500),
    latencyMs,
    connect: () => store.connect(),
    drainMs: () => drainMs,
    fault: () => (dice.chance(0.2) && faultsLeft-- > 0 ? happen(dice.pick(FAULTS)) : undefined),
  });
  const afterEnqueue = async (): Promise<void> => {
    const enqueued = store.requests;
    if (weather === "failover") {
      await platform.sleep(20 + dice.below(500));
      hosts.crash();
      books.failOver(await store.keep(enqueued + dice.pick([0, dice.below(store.requests - enqueued)])));
    }
    for (let losses = losesWrites ? 1 + dice.below(3) : 0; losses > 0; losses -= 1) {
      await platform.sleep(5 + dice.below(dice.pick([50, 200])));
      books.failOver(await store.keep(Math.max(enqueued, store.before(1 + dice.below(3)))), latencyMs);
    }
  };
  const played = play(story, books, { ...stageOn(store.connect(), platform, 70_000), isCalm, afterEnqueue });
  await platform.run(hosts.during(played)).catch((cause) => {
    throw new Error(`Seed ${seed} has not ended: ${cause}`, { cause });
  });
  return played;
}

test(
  "operated workflows forget no work and no accepted request",
  async () => {
    const played: Played[] = [];
    for (const seed of seedsUpTo(sized(250, 10_000), ONCE_FAILED)) played.push(await simulate(seed));
    expectNoViolation(played, [
      ...FAULTS,
      ...[
        "failover",
        "drains",
        "done",
        "failed",
        "cancelled",
        "cancelled child",
        "pause",
        "resume",
        "restart",
      ],
      ...[
        "undone late",
        "undone unstorable",
        "undone loser",
        "undo-failed",
        "threw",
        "no-answer",
        "no-undo",
        "restarted",
        "in-child",
      ],
      ...MORE_CASES,
    ]);
  },
  sized(300_000, 3_600_000),
);
