/**
 * Stops the requests of `redis_scenarios.ts` half-way, and judges what is left.
 *
 * @module
 */
import { expect } from "bun:test";
import { runAll, SCENARIOS, type World } from "./redis_scenarios.ts";
import { sized } from "./sized.ts";
import type { UpstashModel } from "./upstash_model.ts";

export class StopTally {
  stops = 0;
  repeats = 0;

  /** Counts a stop, after which these jobs ran. Returns true if one ran more often than without a stop. */
  add(ran: readonly string[], ...undisturbed: (readonly string[])[]): boolean {
    const times = (list: readonly string[], body: string) => list.filter((one) => one === body).length;
    const hasRepeat = ran.some(
      (body) => times(ran, body) > Math.max(1, ...undisturbed.map((list) => times(list, body))),
    );
    this.stops += 1;
    if (hasRepeat) this.repeats += 1;
    return hasRepeat;
  }

  toString(): string {
    return `${this.stops} stops, of which ${this.repeats} repeated a job`;
  }
}

/** Returns where to stop, and whether the caller dies too. The short size takes at most `most` of these. */
export function stopsAmong(writes: number, most: number): { nth: number; dies: boolean }[] {
  const all = Array.from({ length: 2 * writes }, (_, at) => ({ nth: 1 + (at >> 1), dies: at % 2 === 1 }));
  // An odd stride takes both kinds of callers.
  const stride = sized(Math.ceil(all.length / most) | 1, 1);
  return all.filter((_, at) => at % stride === stride >> 1);
}

/**
 * @param afterStop runs some jobs before anything else follows a stop, and returns their bodies.
 * @param repair what the manual tells an operator to do at the end, if the caller has died.
 */
export async function stopAtEachWrite(
  upstash: UpstashModel,
  create: () => Promise<World>,
  name: string,
  tally: StopTally,
  afterStop?: (world: World) => Promise<string[]>,
  repair?: (world: World) => Promise<unknown>,
): Promise<void> {
  async function play(nth: number, dies: boolean) {
    const world = await create();
    const send = await SCENARIOS[name]!(world);
    upstash.refuse({ kind: "stop", nth });
    const error = await send().then(
      () => undefined,
      (caught: Error) => caught,
    );
    const { writes } = upstash;
    upstash.refuse(undefined);
    if (error) expect(error.message).toContain("execution timed out");
    const early = (await afterStop?.(world)) ?? [];
    // A batch on its way waits for the next move.
    if (error && (!dies || name === "move")) await send();
    const ran = [...early, ...(await runAll(world, name.startsWith("follow-ups")))];
    if (error && dies) await repair?.(world);
    // In `afterStop`, an earlier release may end a job. That leaves the key of its id, which no longer counts.
    const isStuck = (key: string) =>
      /:(id:|members:|waiting$)/.test(key) || (!afterStop && /:holder:/.test(key));
    const stuck = (await world.command("KEYS", "*")).filter(isStuck);
    return { writes, ran, stuck, isAnswered: !(error && dies), isNoted: world.hasRuns };
  }

  const [whole, unsent] = [await play(0, false), await play(1, true)];
  expect(whole.writes).toBeGreaterThan(0);
  for (const { nth, dies } of stopsAmong(whole.writes, 4)) {
    const { ran, stuck, isAnswered, isNoted } = await play(nth, dies).catch((cause) => {
      throw new Error(`After a stop at write ${nth}${dies ? " with its caller" : ""}: ${cause.message}`);
    });
    // Without an answer, a request may or may not have taken effect. A job may have a signal or a newer body.
    const idOf = (body: string) => /^[a-z]+\d/.exec(body)?.[0] ?? body;
    const lost = isAnswered
      ? whole.ran.filter((body) => !ran.includes(body))
      : whole.ran.map(idOf).filter((id) => unsent.ran.map(idOf).includes(id) && !ran.map(idOf).includes(id));
    expect({ nth, dies, lost, stuck }).toEqual({ nth, dies, lost: [], stuck: [] });
    const hasCopy = tally.add(ran, whole.ran, unsent.ran);
    // The bodies of other programs have no place, by which a copy could be told from the next job.
    if (isNoted && !/^(peek|move|claim from)/.test(name))
      expect({ nth, dies, ran, hasCopy }).toEqual({ nth, dies, ran, hasCopy: false });
  }
}
