/**
 * Tests the ids of leases.
 *
 * @module
 */
import { expect, test } from "bun:test";
import { isJobId } from "../../../src/broker.ts";
import { NumberedIds } from "../../../src/util/numbered_ids.ts";

test("lease ids are unique over all loops, and every broker accepts them", () => {
  const loops = [new NumberedIds("a-1"), new NumberedIds("a-11"), new NumberedIds(crypto.randomUUID())];
  const ids = loops.flatMap((loop) => Array.from({ length: 5_000 }, () => loop.next()));
  expect(new Set(ids).size).toBe(15_000);
  expect(ids.every(isJobId)).toBe(true);
});
