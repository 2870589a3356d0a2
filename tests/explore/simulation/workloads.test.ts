/**
 * Runs some workloads, and tests that their checks notice a faulty loop.
 * `npm run simulate -- --from 1000000` runs ten thousand.
 *
 * The promises of the loop, and the checks of violation.ts that hold them in every world:
 *
 * |    | promise                        | checks                                                             |
 * | -- | ------------------------------ | ------------------------------------------------------------------ |
 * | 1  | at least once                  | lostJob, notAccepted, noProgress, stranded, heldAtEnd              |
 * | 2  | each job has its own verdict   | unjustVerdict, twoVerdicts, deadUnjustly                           |
 * | 3  | only a failure rejects a job   | successRejected, unjustVerdict, lateRetry                          |
 * | 4  | a verb counts once             | duplicate, wrongAnswer, wrongAttempt, wrongFollowUps, wrongGroup   |
 * | 5  | a lost lease aborts in time    | lateAbort, startAfterLoss, verdictAfterLoss, twoHolders, lateFence |
 * | 6  | a running job's lease is kept  | leaseNotRenewed, attemptLost, chargedUnjustly, notCalm             |
 * | 7  | no job waits behind a slow one | stuckPrefetch, earlyRelease, reclaimedBusy, slowStart, wrongOrder  |
 * | 8  | a success is no dead letter    | succeededButDead, deletedUnjustly, keyOrder                        |
 * | 9  | a stop stops                   | claimAfterStop, startAfterStop, stopUnbounded, heldAfterEnd        |
 * | 10 | a killer dies alone            | tookNeighbour, lastChanceNotAlone, wrongSuspect, noProgress        |
 * | 11 | errors pass                    | noProgress, slowStart, startUnbounded, claimAfterRefusal           |
 * | 12 | a drain keeps to its budget    | overBudget, requestAfterEnd, upkeepBehind, waitsForBlocked         |
 * | 13 | bodies arrive unchanged        | bodyChanged                                                        |
 * | 14 | no setting is ignored          | tooManyRunning, tooManyHeld, tooManyRunAtOnce, tooManyInPeriod     |
 *
 * Backlogs (backlogs.test.ts) have these checks too:
 *
 * |    | promise                        | checks                                                             |
 * | -- | ------------------------------ | ------------------------------------------------------------------ |
 * | 11 | a drain outlasts errors        | gaveUp, attemptLost, noBackoff, droppedHandler, silentOutage       |
 * | 12 | a drain never idles            | idling                                                             |
 * | 15 | a drain finishes its jobs      | uncoveredStart, cutShort, noFirstJob, aloneInVain                  |
 *
 * A simulated link has no connections and no credentials, and a plan has only valid options. So other tests
 * hold the rest: dead connections (11), secrets in errors and logs (13), and refusals at the start (14).
 */
import { describe, expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { playBlockedRuns } from "./blocked_runs.ts";
import { FIRST_WORKLOAD_SEED, generateWorkload } from "./generate_workloads.ts";
import { PLANTED_LOOPS } from "./planted_loops.ts";
import { play } from "./world.ts";

const SEEDS = sized(100, 600);
const SEEDS_PER_TEST = 50;
const MAX_SEEDS = 600;

const plans = Array.from({ length: MAX_SEEDS }, (_, index) => generateWorkload(FIRST_WORKLOAD_SEED + index));

for (let from = 0; from < SEEDS; from += SEEDS_PER_TEST) {
  test(`workloads ${from} to ${from + SEEDS_PER_TEST - 1} break no promise`, async () => {
    for (const plan of plans.slice(from, from + SEEDS_PER_TEST)) {
      const { violation } = await play(plan);
      expect(violation && `npm run simulate -- --seed ${plan.seed}: ${violation.message}`).toBeUndefined();
    }
  });
}

/** A claim beside the release of stuck jobs, upkeep that pays for each deletion, and a drain that is gone. */
const RARE_SEEDS = [1_000_355, 1_001_754, 1_000_137, 1_000_969, 1_001_806];

test.each(RARE_SEEDS)("the rare workload %d breaks no promise", async (seed) => {
  expect((await play(generateWorkload(seed))).violation?.message).toBeUndefined();
});

test("no drain waits for a blocked run", async () => {
  for (let seed = 1; seed <= sized(20, 200); seed += 1) {
    const violation = await playBlockedRuns(seed);
    expect(violation && `seed ${seed}: ${violation.message}`).toBeUndefined();
  }
});

describe("a loop is caught that", () => {
  for (const loopFault of PLANTED_LOOPS) {
    test(loopFault.name, async () => {
      let caught: string | undefined;
      for (const plan of plans.filter((one) => !one.waits && loopFault.showsIn(one))) {
        caught = (await play(plan, { loopFault })).violation?.promised;
        if (caught === loopFault.breaks) break;
      }
      expect(caught).toBe(loopFault.breaks);
    });
  }
});
