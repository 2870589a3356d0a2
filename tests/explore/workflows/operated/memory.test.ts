/** Under an operator, no work is forgotten and no accepted request vanishes. `report.ts` says how to replay a seed. */
import { test } from "bun:test";
import { SimulatedPlatform } from "../../../../runtimes/simulated.ts";
import { Producer } from "../../../../src/mod.ts";
import { sized } from "../../../support/sized.ts";
import { Dice } from "../program.ts";
import { Books } from "./books.ts";
import { Failover } from "./failover.ts";
import { FAULTS, Hosts } from "./hosts.ts";
import { play } from "./operator.ts";
import { expectNoViolation, IS_OLD_API, type Played, seedsUpTo } from "./report.ts";
import { callsIn, storyOf } from "./story.ts";

/** Rare stories that have shown a fault. */
const ONCE_FAILED = [3570, 4184, 4875, 5554, 8412, 9948, 21128, 24442];

async function simulate(seed: number): Promise<Played> {
  const dice = new Dice(-seed);
  const weather = dice.pick(["calm", "calm", "faults", "faults", "failover"]);
  const isCalm = weather === "calm";
  const drainMs = dice.chance(0.25) ? (isCalm ? 1e8 : 5_000) : undefined;
  const story = storyOf(seed, IS_OLD_API, isCalm);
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
  const hosts = new Hosts({
    platform,
    library: new Map([[seed, books]]),
    queues: callsIn(story.body).some(({ body }) => body) ? [story.queue, "children"] : [story.queue],
    hangMs: Infinity,
    leaseMs: isCalm ? 30_000 : 3_000,
    requestTimeoutMs: 500,
    latencyMs: dice.pick([0, 8]),
    connect: () => store.connect(),
    drainMs: () => drainMs,
    fault: () => (dice.chance(0.2) && faultsLeft-- > 0 ? happen(dice.pick(FAULTS)) : undefined),
  });
  const afterEnqueue = async (): Promise<void> => {
    if (weather !== "failover") return;
    const enqueued = store.requests;
    await platform.sleep(20 + dice.below(500));
    hosts.crash();
    books.failOver(await store.keep(enqueued + dice.pick([0, dice.below(store.requests - enqueued)])));
  };
  const jobs = new Producer({ broker: store.connect(), platform });
  const played = play(story, books, {
    jobs,
    sleep: (ms) => platform.sleep(ms),
    patienceMs: 70_000,
    isCalm,
    afterEnqueue,
  });
  await platform.run(hosts.during(played)).catch((cause) => {
    throw new Error(`Seed ${seed} has not ended: ${cause}`, { cause });
  });
  return played;
}

test(
  "operated workflows forget no work and no accepted request",
  async () => {
    const played: Played[] = [];
    for (const seed of seedsUpTo(sized(300, 10_000), ONCE_FAILED)) played.push(await simulate(seed));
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
      ...(IS_OLD_API ? [] : ["again", "undone child"]),
    ]);
  },
  sized(300_000, 3_600_000),
);
