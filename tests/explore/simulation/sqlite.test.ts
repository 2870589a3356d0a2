/** Runs the same worlds on SQLite, with the same loop and model. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { playOn } from "./engines.ts";
import { generatePlan } from "./generate.ts";

const SEEDS = sized(60, 300);

test(`${SEEDS} worlds on SQLite break no promise`, async () => {
  for (let seed = 1; seed <= SEEDS; seed += 1) {
    const { violation } = await playOn("sqlite", generatePlan(seed));
    const replay = `npm run simulate -- --engine sqlite --seed ${seed}`;
    expect(violation === undefined ? "" : `${replay}: ${violation.message}`).toBe("");
  }
}, 300_000);
