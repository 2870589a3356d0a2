import { describe, expect, test } from "bun:test";
import { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import { settledWithin, withDeadline } from "../../../src/util/async.ts";
import { type EddyEvent, Events } from "../../../src/worker/events.ts";
import { noStrayRejections } from "../../support/world.ts";

noStrayRejections();

describe("time limits", () => {
  test("a deadline rejects with the verb's name, and ignores late replies", async () => {
    const platform = new SimulatedPlatform();
    let late!: (error: Error) => void;
    const work = new Promise<never>((_, reject) => {
      late = reject;
    });
    const bounded = withDeadline(platform, 50, "odd", "claim", work);
    const said = bounded.catch((error: Error) => error.message);
    await platform.pass(50);
    expect(await said).toBe("The odd broker did not answer claim within 50 ms");
    late(new Error("at last"));
    expect(await withDeadline(platform, 50, "odd", "claim", Promise.resolve(7))).toBe(7);
    await expect(withDeadline(platform, 50, "odd", "claim", Promise.reject("text"))).rejects.toThrow(
      "A string was thrown instead of an Error",
    );
    expect(platform.timers).toBe(0);
  });

  test("settledWithin never rejects, and resolves after the time limit", async () => {
    const platform = new SimulatedPlatform();
    await settledWithin(platform, 50, Promise.reject(new Error("no")));
    const waiting = settledWithin(platform, 50, new Promise(() => {}));
    await platform.run(waiting);
    expect(platform.now()).toBe(50);
  });
});

describe("events", () => {
  test("reach each listener until it is removed, and a listener that throws does not affect others", () => {
    const events = new Events();
    const seen: EddyEvent[] = [];
    events.on(() => {
      throw new Error("its own");
    });
    const off = events.on((event) => seen.push(event));
    events.emit({ type: "stopped" });
    off();
    off();
    events.emit({ type: "stopped" });
    expect(seen).toEqual([{ type: "stopped" }]);
  });
});
