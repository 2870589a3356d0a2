// needs: redis, nats
/** Runs one unchanged file on Bun, Deno and workerd, on Redis and NATS, as a worker and in a cron. */
import { expect, setDefaultTimeout } from "bun:test";
import { join } from "node:path";
import type { EddyEvent } from "../../src/mod.ts";
import { until } from "../support/until.ts";
import { type Host, testOnEveryHost } from "./every_host.ts";

setDefaultTimeout(240_000);

const FILE = join(import.meta.dir, "one_file_worker.ts");
const CLOCK = join(import.meta.dir, "one_file_clock.ts");
const CLAIMS = [1, 1, 2, 2, 4, 4, 8, 8, 16];

async function runsEverything(host: Host, expectedClaims: readonly number[]): Promise<void> {
  const post = async (path: string, body: unknown) =>
    (await fetch(host.origin + path, { method: "POST", body: JSON.stringify(body) })).status;
  const events = <Type extends EddyEvent["type"]>(type: Type, queue: string) =>
    [...host.output().matchAll(/^event (.+)\n/gm)]
      .map(([, json]) => JSON.parse(json!))
      .filter((event) => event.type === type && event.queue === queue) as (EddyEvent & { type: Type })[];
  /** Returns the attempts and the verdicts of the jobs whose ids begin with a text. */
  const story = (queue: string, id = "") => ({
    attempts: events("started", queue).flatMap((one) => (one.jobId.startsWith(id) ? one.attempt : [])),
    verdicts: events("settled", queue).flatMap(({ jobId, verdict }) =>
      // On a busy machine, a prefetched job may wait long enough to be released. That costs no attempt.
      jobId.startsWith(id) && !(queue === "burst" && verdict === "release") ? verdict : [],
    ),
  });
  const workUntil = (what: string, isMet: () => boolean) =>
    until(what, async () => {
      if (isMet()) return true;
      await host.work();
      await Bun.sleep(250);
      return false;
    });

  expect(await post("/burst", [{ body: { n: "one" } }])).toBe(400);
  const burst = Array.from({ length: CLAIMS.reduce((sum, size) => sum + size) }, (_, n) => ({ body: { n } }));
  expect(await post("/burst", burst)).toBe(202);
  await workUntil("the burst is done", () => story("burst").verdicts.length >= burst.length);
  const claims = events("claimed", "burst").slice(0, expectedClaims.length);
  expect(claims.map(({ asked }) => asked)).toEqual(expectedClaims);
  expect(claims.map(({ got }) => got)).toEqual(expectedClaims);

  for (const kind of ["flaky", "long"]) expect(await post("/chores", { kind })).toBe(202);
  for (const id of ["flaky", "long", "tick@"])
    await workUntil(`${id} is done`, () => story("chores", id).verdicts.includes("ack"));
  expect(story("burst")).toEqual({ attempts: burst.map(() => 1), verdicts: burst.map(() => "ack") });
  expect(story("chores", "flaky")).toEqual({ attempts: [1, 2], verdicts: ["retry", "ack"] });
  expect(story("chores", "long")).toEqual({ attempts: [1], verdicts: ["ack"] });
  // A default lease would have been renewed only once in that time.
  expect(events("renewed", "chores").length).toBeGreaterThan(1);
  const ticks = events("started", "chores").flatMap(({ jobId }) => jobId.match(/^tick@.+0Z$/) ?? []);
  expect(ticks).not.toBeEmpty();
  expect(ticks).toEqual([...new Set(ticks)]);
}

testOnEveryHost({ file: FILE, preload: CLOCK }, 0, async ({ runtime, mode, start }) => {
  // A free cron has 50 jobs for both queues, so its budget may size the eighth claim.
  const claims = runtime === "workerd" && mode === "cron" ? CLAIMS.slice(0, 7) : CLAIMS;
  await runsEverything(await start(), claims);
});
