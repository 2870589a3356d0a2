// needs: redis, nats
/**
 * Strict order for each key on real brokers, with several worker processes, failures and kills.
 * `bench/programs/limits_and_keys.ts` does the same with more jobs, and measures rates and fair turns.
 */
import { expect, test } from "bun:test";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startNats } from "../support/nats_server.ts";
import { type Place, runOrdered } from "../support/worker_fleet.ts";

const RUN = { workers: 3, jobs: 1_000, keys: 20, kills: 4, seed: 7 };

async function inFolder(run: (directory: string) => Promise<void>): Promise<void> {
  const directory = await mkdtemp(join(tmpdir(), "eddy-ordered-"));
  try {
    await run(directory);
  } finally {
    await rm(directory, { recursive: true });
  }
}

async function staysInOrder(place: Place): Promise<void> {
  const report = await runOrdered(place, RUN);
  expect(report.outOfOrder).toEqual([]);
  expect(report.runs).toBeGreaterThan(RUN.jobs);
}

test("sqlite: no job of a key overtakes another one, and none is lost", () =>
  inFolder((directory) =>
    staysInOrder({ broker: `sqlite:${join(directory, "jobs.sqlite")}`, env: {}, directory }),
  ));

test("redis: no job of a key overtakes another one, and none is lost", () =>
  inFolder(async (directory) => {
    const redis = await startRedisOverHttp({ persist: true });
    try {
      const env = { EDDY_BROKER_TOKEN: redis.gateway.token };
      await staysInOrder({ broker: redis.gateway.url, env, directory });
    } finally {
      await redis.stop();
    }
  }));

test("nats: no job of a key overtakes another one, and none is lost", () =>
  inFolder(async (directory) => {
    const nats = await startNats();
    await staysInOrder({ broker: nats.url, env: {}, directory }).finally(() => nats.stop());
  }));
