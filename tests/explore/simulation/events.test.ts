// needs: release
/** Tests that the generator of worlds leaves nothing out. */
import { expect, test } from "bun:test";
import { generatePlan } from "./generate.ts";
import { type Played, play } from "./world.ts";

test("1,800 worlds contain every kind of event", async () => {
  const sum = new Map<string, number>();
  const add = (name: string, count: number) => sum.set(name, (sum.get(name) ?? 0) + count);
  for (let seed = 1; seed <= 1_800; seed += 1) {
    const { tally, starts, violation }: Played = await play(generatePlan(seed));
    expect(violation).toBeUndefined();
    add("starts", starts);
    for (const [name, count] of Object.entries(tally)) add(name, count);
  }
  const rare = [...sum].filter(([, count]) => count < 10);
  expect(rare).toEqual([]);
  for (const name of ["ack", "retry", "dead", "release", "lost", "takenBack", "claimedAgain", "barred"]) {
    expect([...sum.keys()]).toContain(name);
  }
});
