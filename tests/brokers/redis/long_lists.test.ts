/** A list of delayed jobs takes several requests, and the first jobs leave meanwhile. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { answering, HttpProxy } from "../../support/http_proxy.ts";

test("no job is skipped, and none is listed twice", async () => {
  const redis = await startRedisOverHttp();
  const work = queue("work");
  const other = createJobs({ broker: () => redis.connect(), log() {} });
  const ids = Array.from({ length: 2_500 }, (_, n) => `j${n}`);
  await other.enqueueMany(
    work,
    ids.map((id, n) => ({ body: n, id, delay: 3_600_000 + n * 1_000 })),
  );
  let gone = 0;
  const proxy = await HttpProxy.start(redis.gateway.url);
  proxy.script = answering((forward) => other.runNow(work, ids[gone++]).then(forward));
  const jobs = createJobs({ broker: () => redis.connect({ url: proxy.url }), log() {} });
  await using _ = {
    [Symbol.asyncDispose]: () => Promise.all([jobs.close(), other.close(), proxy.stop()]).then(redis.stop),
  };
  const listed = [];
  for (let page = {}; listed.length === 0 || page.cursor; ) {
    page = await jobs.peek(work, { state: "delayed", limit: 1_000, cursor: page.cursor });
    listed.push(...page.jobs.map(({ id }) => id));
  }
  expect(listed).toEqual(ids.slice(ids.indexOf(listed[0])));
});
