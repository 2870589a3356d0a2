/**
 * The brokers that worlds can run on. The model applies the same contract to each.
 *
 * @module
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { bunSqlite } from "../../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import type { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import type { Plan } from "./plan.ts";
import { type Played, type PlayOptions, play } from "./world.ts";

export const ENGINES = ["memory", "sqlite"] as const;
export type EngineName = (typeof ENGINES)[number];

/** Runs a plan on a broker. */
export function playOn(engine: EngineName, plan: Plan, options: PlayOptions = {}): Promise<Played> {
  return engine === "memory" ? play(plan, options) : playOnSqlite(plan, options);
}

/** Returns the plan without the features that SQLite implements with real timers: watches and redrives. */
function planFor(engine: EngineName, plan: Plan): Plan {
  if (engine === "memory") return plan;
  return {
    ...plan,
    lacks: [...plan.lacks.filter((one) => one !== "wake"), "wake"],
    tending: plan.tending.filter((one) => one.kind !== "redrive"),
  };
}

async function playOnSqlite(plan: Plan, options: PlayOptions): Promise<Played> {
  const folder = mkdtempSync(join(tmpdir(), "eddy-world-"));
  let broker: SqliteBroker | undefined;
  const engine = (base: SimulatedPlatform) => {
    const database = bunSqlite({ file: join(folder, "world.db"), synchronous: "normal" });
    broker = new SqliteBroker({ database, wallNow: () => base.wallNow() });
    return broker;
  };
  try {
    return await play(planFor("sqlite", plan), { ...options, engine });
  } finally {
    await broker?.close();
    rmSync(folder, { recursive: true, force: true });
  }
}
