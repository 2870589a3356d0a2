// needs: redis, postgres, nats
/** Generated callers and workers overlap. `npm run races` plays other seeds. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { playSeeds } from "./hosts.ts";

const HISTORIES = sized(
  { sqlite: 100, redis: 40, postgres: 40, nats: 40, object: 10 },
  { sqlite: 2_000, redis: 2_000, postgres: 2_000, nats: 2_000, object: 200 },
);

test.each(Object.entries(HISTORIES))(
  "on %s, %d histories keep the promises of the calls",
  async (name, length) => {
    const seeds = Array.from({ length }, (_, n) => n + 1);
    expect((await playSeeds(name, seeds, sized(4, 12))).join("\n")).toBe("");
  },
  900_000,
);

// A seed fixes the calls, but not their timing. So it is played many times.
test("of two overlapping redrives of a failed run, only one counts it", async () => {
  expect(await playSeeds("sqlite", Array(36).fill(1253), 12)).toEqual([]);
}, 120_000);
