// needs: redis, postgres
/** A small move with kills. `bun tests/explore/moves/main.ts` is the large one. */
import { expect, test } from "bun:test";
import { moveWithKills } from "./moves.ts";

test("a move that is killed loses no job, and none runs twice", async () => {
  const report = await moveWithKills(3_000, 2);
  expect(report).toMatchObject({ lost: [], twice: [] });
  expect(report.ranAtNew).toBeGreaterThan(0);
}, 120_000);
