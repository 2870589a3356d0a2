/** The estimates behind a key's stock. A wrong one only costs speed, so tests with a server miss it. */
import { describe, expect, test } from "bun:test";
import { Backlogs } from "../../../../adapters/nats/keys/backlogs.ts";
import { Pace } from "../../../../adapters/nats/keys/pace.ts";
import { KeyStock } from "../../../../adapters/nats/keys/stock.ts";

describe("Pace", () => {
  /** A claim of ten jobs. The server's number of its last delivery counts those of all workers. */
  const full = (at, number) => ({ at, number, jobs: 10, isShort: false });
  const short = (at, number) => ({ ...full(at, number), isShort: true });

  // The columns: claims, this worker's possible jobs a second, the expected jobs a second, and the workers.
  test.each([
    ["a first claim shows no pace", [full(0, 10)], 500, 0, 1],
    ["a first claim that lacks jobs wants all it can run", [short(0, 10)], 500, 500, 1],
    ["a steady worker gets a margin", [full(0, 10), full(100, 20), full(200, 30)], 500, 125, 1],
    ["a worker that lacks jobs wants all it can run", [full(0, 10), short(100, 20)], 500, 500, 1],
    ["slow jobs that start together do not look quick", [full(0, 10), full(0, 20)], 5, 5, 1],
    ["other workers count", [full(0, 10), full(100, 50)], 500, 500, 4],
    ["other workers that lack jobs get twice as many", [full(0, 10), short(100, 50)], 500, 800, 4],
    ["other workers are no quicker than this one", [full(0, 10), short(100, 50)], 150, 600, 4],
    ["a new consumer counts from 1 again", [full(0, 900), full(100, 10)], 500, 125, 1],
    ["a recent lack of jobs counts", [full(0, 10), short(100, 20), full(2_000, 30)], 500, 500, 1],
    ["old claims are forgotten", [full(0, 10), short(100, 90), full(2_600, 100)], 500, 5, 1],
  ])("%s", (_, claims, possible, perSecond, workers) => {
    const pace = new Pace();
    const last = claims.map((claim) => pace.after(claim, possible / 1_000)).at(-1);
    expect(last).toEqual({ perMs: expect.closeTo(perSecond / 1_000, 6), workers });
  });
});

describe("Backlogs", () => {
  const quick = (count) => Array(count).fill(10);

  // `heldMs` has each key's jobs, which all end at time 0. `refill` follows `afterMs` later.
  test.each([
    ["a key earns nothing before a job ends", { heldMs: { a: [] } }, {}],
    ["one slow job earns no stock", { heldMs: { a: [5_000] } }, {}],
    ["slow jobs earn one each", { heldMs: { a: [2_000, 5_000, 9_000] } }, { a: 3 }],
    ["a job of a second earns four", { heldMs: { a: [1_000] } }, { a: 4 }],
    ["quick jobs earn 16 each", { heldMs: { a: [0, 10, 500] } }, { a: 48 }],
    ["one key can earn the whole stock", { heldMs: { a: quick(20) } }, { a: 200 }],
    ["other workers earn as much", { heldMs: { a: quick(2) }, workers: 4 }, { a: 128 }],
    ["keys share the stock evenly", { heldMs: { a: quick(20), b: quick(10) } }, { a: 100, b: 100 }],
    ["a slow key gains nothing from a quick one", { heldMs: { a: quick(20), b: [5_000] } }, { a: 100 }],
    ["a share fades", { heldMs: { a: quick(10) }, afterMs: 1_000 }, { a: 59 }],
    ["a refill keeps the share", { heldMs: { a: quick(2) }, refill: ["a", 5] }, { a: 32 }],
    ["an empty key leaves", { heldMs: { a: quick(20), b: quick(20) }, refill: ["b", 0] }, { a: 200 }],
    [
      "a key without refills is forgotten",
      { heldMs: { a: quick(500), b: quick(500) }, afterMs: 3_000, refill: ["a", 1] },
      { a: 200 },
    ],
  ])("%s", (_, { heldMs, workers = 1, afterMs = 0, refill }, expected) => {
    const backlogs = new Backlogs();
    for (const [key, times] of Object.entries(heldMs)) {
      backlogs.refilled(key, 1, 0);
      for (const ms of times) backlogs.ended(key, -ms, 0);
    }
    if (refill) backlogs.refilled(...refill, afterMs);
    const shares = [...backlogs.shares(200, workers, afterMs)];
    expect(Object.fromEntries(shares.map(([key, share]) => [key, Math.round(share)]))).toEqual(expected);
  });
});

describe("KeyStock, when each worker claims ten jobs of a key every 125 ms", () => {
  test.each([
    [1, 1, 1],
    [1, 10, 30],
    [1, 50, 100],
    [2, 50, 200],
    [4, 50, 256],
  ])("%d workers, %d ms away, keep %d jobs ready", async (workers, roundTripMs, expected) => {
    let [now, ready] = [0, 0];
    const queue = { now: () => now, api() {}, throttle: { ledger: {} }, places: {} };
    const advance = (_, { count }) => {
      ready = count;
      return { ready };
    };
    const stock = new KeyStock(queue, { advance });
    for (let claims = 1; claims <= 5; claims += 1) {
      const info = { number: 10 * workers * claims, pending: 0 };
      const messages = Array.from({ length: 10 }, () => ({ key: "a", info, session: { roundTripMs } }));
      await stock.refill({ messages, request: { jobsPerSecond: 500 } }, 0);
      await stock.refilling;
      now += 125;
      for (const message of messages) await message.endTurn(true);
    }
    expect(ready).toBe(expected);
  });
});
