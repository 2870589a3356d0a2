/** Interrupts generated handlers at each place, and expects the outcome of an undisturbed run. */
import { expect, test } from "bun:test";
import { seededRandom } from "../../../../runtimes/simulated.ts";
import type { Job } from "../../../../src/mod.ts";
import { define } from "../../../support/draining.ts";
import { drain } from "../../../support/parts.ts";
import { sized } from "../../../support/sized.ts";
import { noStrayRejections, World } from "../../../support/world.ts";
import { generate } from "./programs.ts";

noStrayRejections();

const SEEDS = Number(process.env.SEEDS ?? sized(15, 40));
const never = () => new Promise<void>(() => {});
type Interruption = "error" | "crash" | "stop" | "drains";

async function run(seed: number, how?: Interruption, at = 0) {
  const world = new World({ roundTripMs: 4, lacks: seed % 5 === 0 ? ["append"] : [] });
  const { platform } = world;
  const program = generate(seed);
  const random = seededRandom(seed + at);
  const effects: string[] = [];
  const repeated: string[] = [];
  const returned = new Set<string>();
  let points = 0;
  let result: unknown;
  await world.add(1);

  for (let round = 0; result === undefined; round++) {
    expect(round).toBeLessThan(200);
    const broker = world.broker.another();
    const ended = Promise.withResolvers<void>();
    let isDead = false;
    const isFlaky = () => how === "crash" && broker.log.length > 2 && random() < 0.1;
    broker.fault = () =>
      isDead ? "lost" : isFlaky() ? (random() < 0.5 ? "repeated" : "replyLost") : undefined;
    const point = (canThrow = true) => {
      if (isDead) return never();
      points += 1;
      if (how === undefined || how === "drains" || (points !== at && points !== at * 2 + 3)) return;
      if (how === "error" && !canThrow) return;
      if (how === "error") throw new Error("interrupted");
      ended.resolve();
      isDead = how === "crash";
      return isDead ? never() : undefined;
    };
    const outside = {
      point,
      sleep: (ms: number) => platform.sleep(ms),
      effect: (place: string) => void (returned.has(place) ? repeated : effects).push(place),
      returned: (place: string) => void returned.add(place),
    };
    const handler = async (job: Job) => {
      const value = await program(job, outside, "");
      await point();
      result = value;
      ended.resolve();
    };
    const definition = define(handler, { backoff: () => 1 }, { graceMs: 0, abortWaitMs: 1_000 });
    if (how === "drains")
      await platform.run(drain(definition, { broker, platform, budget: { maxRequests: 5 + at } }));
    else {
      const worker = await world.startDefinition(definition, broker);
      await platform.run(ended.promise);
      if (result !== undefined) await world.untilEmpty();
      await platform.run(worker.stop());
    }
  }
  const mails = (await world.peek("ready", "mails")).map(({ body }) => body).sort();
  // A crash may repeat a step that had not returned. A failing step runs until its error has been caught.
  const once = effects.filter(
    (one, n) => effects.indexOf(one) === n || !(how === "crash" || one.endsWith("t")),
  );
  return { points, outcome: { result, mails, repeated, effects: once.sort(), sizes: await world.sizes() } };
}

test.each(["error", "crash", "stop", "drains"] as const)(
  "generated handlers survive: %s",
  async (how) => {
    for (let seed = 1; seed <= SEEDS; seed++) {
      const { points, outcome } = await run(seed);
      expect(outcome.effects).not.toBeEmpty();
      for (let at = 1; at <= points; at++)
        expect((await run(seed, how, at)).outcome, `seed ${seed}, place ${at}`).toEqual(outcome);
    }
  },
  600_000,
);
