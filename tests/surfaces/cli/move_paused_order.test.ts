// needs: redis, nats, postgres
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { startRedis } from "../../support/redis_server.ts";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

test("a paused key keeps its strict order through moves out of each store", async () => {
  await using stack = new AsyncDisposableStack();
  const folder = stack.use(await scratch());
  const redis = stack.adopt(await startRedis({ persist: true }), (one) => one.stop());
  const postgres = stack.adopt(await startPostgres(), (one) => one.stop());
  const nats = stack.adopt(await startNats(), (one) => one.stop());
  const urls = [
    `sqlite:${folder.file("a")}`,
    redis.url,
    nats.url,
    postgres.url,
    `sqlite:${folder.file("b")}`,
  ];
  const ran: number[] = [];
  const syncs = queue<number>("syncs").handle((job) => void ran.push(job.body), {
    limits: { perKey: { ordered: true } },
  });
  const apps = urls.map((broker) =>
    stack.adopt(createJobs({ queues: [syncs], broker }), (one) => one.close()),
  );
  await apps[0]!.pauseKey(syncs, "ada");
  for (const body of [1, 2, 3, 4, 5]) await apps[0]!.enqueue(syncs, body, { key: "ada" });
  for (const at of [0, 1, 2, 3]) {
    expect(await apps[at]!.drain()).toMatchObject({ acked: 0, leftDelayed: 1 });
    const { out } = await eddy(["move", "--from", urls[at]!, "--to", urls[at + 1]!]);
    expect(out).toBe("Moved 5 jobs of syncs\n");
  }
  await apps[4]!.resumeKey(syncs, "ada");
  await apps[4]!.drain();
  expect(ran).toEqual([1, 2, 3, 4, 5]);
}, 60_000);
