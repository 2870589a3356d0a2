/**
 * Takes over a list that another program goes on to fill, while workers are killed and an old worker of that
 * list still runs: every element runs, and none is lost on its way.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type RedisOverHttp, startRedisOverHttp } from "../../support/gateway.ts";
import { sized } from "../../support/sized.ts";
import { Fleet } from "../../support/worker_fleet.ts";

const ROUNDS = sized(8, 20);
const ELEMENTS = 500 * ROUNDS;
const LIST = "utopia-queue.queue.emails";

let directory: string;
let redis: RedisOverHttp;
beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), "eddy-source-"));
  redis = await startRedisOverHttp();
});
afterAll(async () => {
  await redis.stop();
  await rm(directory, { recursive: true });
});

test(`of ${ELEMENTS} elements of another producer none is lost, though workers are killed`, async () => {
  const place = {
    broker: `${redis.gateway.url}?source=emails:${LIST}&format=utopia`,
    env: { EDDY_BROKER_TOKEN: "test-token" },
    directory,
  };
  const fleet = new Fleet(place, "emails", { concurrency: 16, lease: 2_000, maxAttempts: 1_000 }, 0);
  await fleet.start(3);
  const pushed: string[] = [];
  const tookOver: string[] = [];
  for (let round = 1; round <= ROUNDS; round += 1) {
    const some = Array.from({ length: ELEMENTS / ROUNDS }, (_, n) => `${round}.${n}`);
    pushed.push(...some);
    const envelopes = some.map(
      (pid) => `{"pid":"${pid}","queue":"emails","timestamp":1766000000,"payload":[]}`,
    );
    await redis.server.command("LPUSH", LIST, ...envelopes);
    // The old worker takes one, if it is faster.
    const old = await redis.server.command("RPOP", LIST);
    if (old !== null) tookOver.push(JSON.parse(String(old)).pid);
    if (round % 2 === 0) {
      await fleet.untilEnded((pushed.length - tookOver.length) / 2);
      await fleet.replace(round % 3);
    }
  }
  const starts = await fleet.untilEnded(ELEMENTS - tookOver.length);
  await fleet.stop();
  const ran = new Set(starts.map(({ id }) => id));
  expect(pushed.filter((pid) => !ran.has(pid)).sort()).toEqual(tookOver.sort());
  // A killed worker's jobs run again, as their next attempt. An element that was moved twice would repeat
  // one.
  expect(new Set(starts.map(({ id, attempt }) => `${id} ${attempt}`)).size).toBe(starts.length);
  expect(await redis.server.command("EXISTS", LIST, "eddy:{emails}:dead")).toBe(0);
}, 120_000);
