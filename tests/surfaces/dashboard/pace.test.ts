/** Tests how often an unattended dashboard polls. */
import { expect, test } from "bun:test";
import { pauseMs } from "../../../src/http/dashboard/page/pace.ts";

function pollsInADay(isWall: boolean) {
  let polls = 0;
  for (let idleMs = 0; idleMs < 86_400_000; idleMs += pauseMs(2_000, idleMs, isWall)) polls++;
  return polls;
}

test("a page in use keeps its pace", () => expect(pauseMs(2_000, 5_000, false)).toBe(2_000));
test("a forgotten page stops", () => expect(pollsInADay(false)).toBeLessThanOrEqual(30));
test("a wall display polls once a minute", () => expect(pollsInADay(true)).toBeWithin(1_440, 1_470));
