import { test } from "bun:test";
import * as fc from "fast-check";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { reloadingDatabase } from "../../hosts/workers/object_storage.ts";
import { sized } from "../../support/sized.ts";
import type { Engine } from "./engines.ts";
import { compare, SCENARIOS, sequences } from "./model.ts";
import { testAgainstModel } from "./run.ts";

function objectEngine(): Engine {
  const database = reloadingDatabase();
  let now = 0;
  return {
    connect: () => new SqliteBroker({ database, wallNow: () => now }),
    setClock: async (nowMs) => (now = nowMs),
    stop: async () => {},
  };
}

testAgainstModel(async () => objectEngine(), 20);

// Most batches of the other scenarios have a delayed job, which empties the buffer.
test("random calls: jobs that begin in the buffer", async () => {
  const plain = SCENARIOS[0]!;
  const job = plain.job.map((one) => ({
    ...one,
    delayMs: 0,
    unique: one.unique && ("untilStarted" as const),
  }));
  await fc.assert(
    fc.property(sequences({ ...plain, job }, objectEngine()), async (steps) => {
      await compare(objectEngine(), steps, true);
    }),
    { seed: Number(process.env.MODEL_SEED ?? 1), numRuns: Number(process.env.MODEL_RUNS ?? sized(25, 100)) },
  );
}, 600_000);
