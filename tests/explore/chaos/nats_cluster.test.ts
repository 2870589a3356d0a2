// needs: nats, release
/** A short form of `npm run chaos -- --cluster`. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { check } from "./cluster/ledger.ts";
import { runClusterChaos } from "./cluster/run.ts";

test("the check finds each kind of fault", () => {
  const lines = [
    "saved 0/a",
    "start 0/a",
    "mail 0 x",
    "note 0 y",
    "after 0",
    "tick 1000",
    "tick 3000",
    "tick 3000",
  ];
  expect(check(lines.join("\n"), 1, 3_500)).toEqual({
    lost: ["child 0"],
    repeatedSteps: ["0/a"],
    mixedFollowUps: ["0"],
    earlyGroups: ["0"],
    missedTimes: [2_000],
    times: 3,
    ranAgain: 1,
  });
});

test("killed leaders and workers lose no job, repeat no saved step and miss no scheduled time", async () => {
  const { problems, workerKills } = await runClusterChaos({
    jobs: sized(600, 2_000),
    leaderKills: 2,
  });
  expect(problems).toEqual([]);
  expect(workerKills).toBeGreaterThan(1);
}, 480_000);
