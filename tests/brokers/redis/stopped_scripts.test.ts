/**
 * Stops each script before each of its writes in turn, on a real Redis, as Upstash does after 250 ms. Then the
 * queues are run until they are empty: every job has run, and no key, id, group or limit is stuck.
 * `stopped_apps.test.ts` does the same to runs and schedules.
 */
import { afterAll, describe, expect, test } from "bun:test";
import * as SCRIPTS from "../../../adapters/redis/scripts/mod.ts";
import { redisForFile } from "../../support/redis_fixture.ts";
import { FEATURES, newWorld, SCENARIOS } from "../../support/redis_scenarios.ts";
import { StopTally, stopAtEachWrite } from "../../support/redis_stops.ts";
import { sized } from "../../support/sized.ts";
import { upstashForFile } from "../../support/upstash_model.ts";

const upstash = upstashForFile(redisForFile());
const tally = new StopTally();
afterAll(() => console.log(String(tally)));

const NAMES = Object.keys(SCENARIOS);
const ALL_FEATURES = Object.entries(FEATURES);

for (const [index, [title, features]] of ALL_FEATURES.entries()) {
  describe(`with ${title}, no stop harms`, () => {
    const share = NAMES.filter((_, at) => at % ALL_FEATURES.length === index);
    test.each(sized(share, NAMES))(
      "%s",
      (name) => stopAtEachWrite(upstash, () => newWorld(upstash, features), name, tally),
      600_000,
    );
  });
}

test.each(["enqueue", "retry"])(
  "the clean-up after %s may be stopped too, again and again",
  (name) => {
    const create = () => newWorld(upstash, FEATURES["runs in the queue, keys and ids"]!);
    return stopAtEachWrite(upstash, create, name, tally, async ({ queue }) => {
      for (let nth = 1; nth === 1 || upstash.writes >= nth - 1; nth++) {
        upstash.refuse({ kind: "stop", nth });
        await queue.renew(["unknown"]).catch(() => {});
      }
      upstash.refuse(undefined);
      return [];
    });
  },
  600_000,
);

test("the scenarios reach every script, except those that change no job", async () => {
  const sent = new Set<string>();
  for (const scenario of Object.values(SCENARIOS)) {
    const send = await scenario(await newWorld(upstash, ALL_FEATURES[0]![1]));
    upstash.writers.clear();
    await send();
    for (const digest of upstash.writers) sent.add(digest);
  }
  const others = Object.entries(SCRIPTS).filter(([, code]) => !sent.has(Bun.SHA1.hash(code, "hex")));
  // The first two only read. The third fills a cache, and the last has a single write.
  expect(others.map(([name]) => name).sort()).toEqual(["LIST_GROUPS", "SIZES", "SURVEY", "WATCH_JOB"]);
}, 120_000);
