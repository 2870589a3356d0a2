/**
 * Refuses each write of each script in turn, on a real Redis. Then the queue is run until it is empty, and
 * compared with a run in which nothing was refused: every job has run, and no key, id or limit is stuck.
 */

import { describe, expect, test } from "bun:test";
import { redisForFile } from "../../support/redis_fixture.ts";
import { FEATURES, type Features, newWorld, runAll, SCENARIOS } from "../../support/redis_scenarios.ts";
import { sized } from "../../support/sized.ts";
import { type Refusal, upstashForFile } from "../../support/upstash_model.ts";

const upstash = upstashForFile(redisForFile());

/** Plays a scenario. A request that fails is sent again, unless its sender has crashed. */
async function play(features: Features, name: string, refusal?: Refusal, crashes = false) {
  const world = await newWorld(upstash, features);
  const send = await SCENARIOS[name]!(world);
  upstash.refuse(refusal);
  const error = await send().then(
    () => undefined,
    (caught: Error) => caught,
  );
  const { writes } = upstash;
  upstash.refuse(undefined);
  if (error) expect(error.message).toContain("DB capacity quota exceeded");
  if (error && !crashes) await send();
  const ran = await runAll(world, name.startsWith("follow-ups"));
  return { writes, ran, takenIds: await world.command("KEYS", "*:id:*") };
}

const ALL_FEATURES = Object.entries(FEATURES);

describe.each(sized(ALL_FEATURES.slice(0, 1), ALL_FEATURES))(
  "with %s, no refused write harms",
  (_, features) => {
    const all = Object.keys(SCENARIOS);
    const share = all.filter((_, at) => at % 4 === 0);
    test.each(sized(share, all))(
      "%s",
      async (name) => {
        const expected = await play(features, name);
        expect(expected.writes).toBeGreaterThan(0);
        for (let nth = 1; nth <= expected.writes; nth++) {
          // After a single refusal, no job runs twice either.
          const once = await play(features, name, { kind: "once", nth });
          expect([nth, once.ran, once.takenIds]).toEqual([nth, expected.ran, []]);

          for (const kind of ["full", "command"] as const) {
            // A failed request that brings jobs or signals has to be sent again. All others may be forgotten.
            const crashes = kind === "command" && !/^(enqueue|move|signal|answer)/.test(name);
            const { ran, takenIds } = await play(features, name, { kind, nth }, crashes);
            const lost = expected.ran.filter((body) => !ran.includes(body));
            expect({ kind, nth, lost, takenIds }).toEqual({ kind, nth, lost: [], takenIds: [] });
          }
        }
      },
      300_000,
    );
  },
);
