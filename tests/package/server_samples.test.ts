// needs: nats, redis
/** Runs the manual's samples that are written for a store, not for Eddy. */
import { Database } from "bun:sqlite";
import { expect, test } from "bun:test";
import { queue } from "../../src/mod.ts";
import { scratchJobs } from "../hosts/app/scratch.ts";
import { pageAt } from "../support/pages.ts";
import { program } from "../support/programs/program.ts";
import { startRedis } from "../support/redis_server.ts";

const scratch = scratchJobs();

const firstSample = (store: string, language: string) =>
  pageAt(`docs/reference/brokers/${store}.md`)
    .blocks.find((block) => block.language === language)!
    .body.trim();

async function drainedBodies(broker: string, name: string) {
  const bodies: unknown[] = [];
  const jobs = scratch.create({ broker, queues: [queue(name).handle((job) => void bodies.push(job.body))] });
  await jobs.drain();
  await jobs.close();
  return bodies;
}

test("SQL adds a job to SQLite", async () => {
  const file = `${scratch.folder}/app.sqlite`;
  // Creates the tables.
  await drainedBodies(`sqlite:${file}`, "other");
  using db = new Database(file);
  db.run(firstSample("sqlite", "sql"));
  expect(await drainedBodies(`sqlite:${file}`, "welcomes")).toEqual(["ada"]);
});

test("commands add a job to Redis", async () => {
  const redis = await startRedis();
  try {
    for (const line of firstSample("redis", "redis").split("\n"))
      await redis.command(...line.replaceAll("'", "").split(" "));
    expect(await drainedBodies(redis.url, "emails")).toEqual([{ to: "ada@example.com" }]);
  } finally {
    await redis.stop();
  }
});

test("NATS accepts its configuration", async () => {
  const file = `${scratch.folder}/nats.conf`;
  await Bun.write(file, firstSample("nats", "conf"));
  const { stderr } = Bun.spawnSync([program("nats-server-2.10"), "-t", "-c", file]);
  expect(String(stderr)).toContain("is valid");
});
