// needs: nothing
/**
 * Tests the parts of the Redis adapter that need no server: records, parts, settlements, the guard and
 * options.
 */
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { bytes, job } from "../../../adapters/conformance/steps.ts";
import {
  evictionBaseline,
  evictionProblem,
  readEvictionInfo,
  restartWarning,
} from "../../../adapters/redis/connection/data_loss.ts";
import { planSettlements, tokensOf } from "../../../adapters/redis/delivery/settle.ts";
import { splitIntoParts } from "../../../adapters/redis/enqueue_parts.ts";
import { fromEscaped, newRecord, readRecord } from "../../../adapters/redis/format/job_record.ts";
import { resolveRedisOptions } from "../../../adapters/redis/http/options.ts";
import type { Delivery, NewJob, Priority, Settlement, Verdict } from "../../../src/broker.ts";
import { fromBase64, toBase64 } from "../../../src/util/base64.ts";

const priorities = fc.constantFrom<Priority>("high", "normal", "low");
const idText = fc.stringMatching(/^[!-{}~]{1,40}$/);
const bodies = fc.oneof(fc.string({ unit: "binary" }), fc.string(), fc.uint8Array({ maxLength: 300 }));

describe("records", () => {
  test("are read as they were written, for any body", async () => {
    await fc.assert(
      fc.property(
        idText,
        bodies,
        priorities,
        fc.dictionary(fc.stringMatching(/^[a-z]{1,9}$/), fc.stringMatching(/^[ -~]{0,30}$/)),
        fc.option(fc.string({ unit: "binary" }), { nil: undefined }),
        (id, body, priority, headers, saved) => {
          const given = job(id, { body, priority, headers, saved });
          const record = `000000000007|1700000000000|${newRecord(given)}`;
          const read = readRecord(record);
          expect(read.broken).toBeUndefined();
          expect(read.id).toBe(id);
          expect(read.priority).toBe(priority);
          expect({ ...read.headers }).toEqual({ ...headers });
          expect(read.saved).toBe(saved);
          expect(bytes(read.body)).toEqual(bytes(typeof body === "string" ? body.toWellFormed() : body));
          expect([read.place, read.enqueuedAt, read.attempts, read.suspect]).toEqual([
            7,
            1_700_000_000_000,
            0,
            false,
          ]);
        },
      ),
    );
  });

  test("are broken if they are other texts, without an error", async () => {
    await fc.assert(
      fc.property(fc.string({ unit: "binary" }), (text) => {
        const read = readRecord(text);
        expect(read.broken).toBeString();
        expect(read.body).toBe(text);
      }),
    );
    for (const text of [
      "",
      "|||||||\n",
      "1|2|3|0|1|t|\n",
      "1|2|3|0|1|t|a b|\nx",
      "1|2|3|0|9|t|a|\nx",
      "1|2|x|0|1|t|a|\nx",
      "1||3|0|1|t|a|\nx",
      "0x1|2|3|0|1|t|a|\nx",
      "1|2|3|0|1|t|a|x",
    ]) {
      expect(readRecord(text).broken).toBeString();
    }
    expect(readRecord("1|2|3|0|1|t|a|[]\nx")).toMatchObject({ id: "a", broken: expect.any(String) });
    expect(readRecord("1|2|3|0|1|b|a|\n!!")).toMatchObject({
      id: "a",
      body: "!!",
      broken: expect.any(String),
    });
    expect(readRecord("1|2|3|0|1|T|a|\nx")).toMatchObject({ id: "a", body: "x", broken: expect.any(String) });
    expect(readRecord("1|2|3|1|1|t|a|\nx|y\nz")).toMatchObject({ id: "a", suspect: true, body: "x|y\nz" });
  });

  test("have bytes as base64, which the scripts can read", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 70_000, size: "max" }), (given) => {
        expect(fromBase64(toBase64(given))).toEqual(given);
      }),
      { numRuns: 20 },
    );
    await fc.assert(
      fc.property(fc.uint8Array(), (given) => {
        let escaped = "";
        for (const byte of given) {
          escaped +=
            byte > 127 || byte === 0x25
              ? `%${byte.toString(16).padStart(2, "0")}`
              : String.fromCharCode(byte);
        }
        expect(fromEscaped(escaped)).toEqual(given);
      }),
    );
  });
});

describe("parts", () => {
  test("contain every job once and in order, and each part fits", async () => {
    const limit = 60_000;
    await fc.assert(
      fc.property(
        fc.array(fc.nat({ max: 4000 }), { minLength: 1, maxLength: 40 }),
        fc.constantFrom("x", "\u0001", "ß"),
        (sizes, fill) => {
          const jobs = sizes.map((size, n): NewJob => job(`j${n}`, { body: fill.repeat(size) }));
          const parts = splitIntoParts(jobs, limit);
          expect(parts.flat().filter((_, at) => at % 2 === 1)).toEqual(jobs.map(newRecord));
          for (const part of parts) {
            if (part.length > 2) expect(Buffer.byteLength(JSON.stringify(part))).toBeLessThan(limit);
          }
        },
      ),
    );
  });

  test("are not made for a few small jobs", () => {
    expect(splitIntoParts([job("a"), job("b", { delayMs: 2.5, dedupe: true })], 8_000_000)).toEqual([
      ["0", "0|0|1|t|a|\na", "3u", "0|0|1|t|b| {}\nb"],
    ]);
  });
});

describe("settlements", () => {
  const delivery = (leaseId: string, slot: number, slots: number): Delivery => ({
    id: `${leaseId}-${slot}`,
    leaseId,
    token: tokensOf(slots)[slot - 1] as string,
    attempt: 1,
    suspect: false,
    enqueuedAt: 0,
    headers: {},
    body: "",
    priority: "normal",
  });
  const settlement = (one: Delivery, verdict: Verdict = { kind: "ack" }): Settlement => ({
    delivery: one,
    verdict,
  });

  test("are one word if a whole lease is acked, in any order", () => {
    const plan = planSettlements([3, 1, 2].map((slot) => settlement(delivery("a", slot, 3))));
    expect(plan.steps.flat()).toEqual(["1", "a", "3", "0"]);
    expect(plan.results(["D"])).toEqual(["done", "done", "done"]);
    // The letters are in the order of the slots, and the results in that of the request.
    expect(plan.results(["ldd"])).toEqual(["done", "lost", "done"]);
  });

  test("are listed one by one otherwise", () => {
    const twice = [1, 1].map((slot) => settlement(delivery("a", slot, 2)));
    expect(planSettlements(twice).steps.flat()).toEqual(["1", "a", "0", "2", "1a", "1a"]);
    const mixed = [
      settlement(delivery("a", 1, 3), { kind: "retry", delayMs: 1.2 }),
      settlement(delivery("b", 1, 1)),
      settlement(delivery("a", 3, 3), { kind: "dead", error: "no\n" }),
      settlement(delivery("a", 2, 3), { kind: "release" }),
    ];
    const plan = planSettlements(mixed);
    expect(plan.steps.flat()).toEqual([
      "2",
      "a",
      "0",
      "3",
      "1r2",
      "3d",
      '"no\\n"',
      "a-3",
      "2g",
      "b",
      "1",
      "0",
    ]);
    expect(plan.results(["dld", "L"])).toEqual(["done", "lost", "lost", "done"]);
    const unrun = settlement(delivery("a", 1, 1), { kind: "dead", error: "no", attempts: 12 });
    expect(planSettlements([unrun]).steps.flat()).toEqual(["1", "a", "0", "1", "1d12", '"no"', "a-1"]);
  });

  test("carry saved texts, results and the next jobs", () => {
    const group = { id: "g|1", size: 3 };
    const enqueue = [
      { queue: "next", job: job("b", { delayMs: 2, dedupe: true }), dedupeWindowMs: 5, group },
    ];
    const keep = { forMs: 0.5, most: 9, result: "1" };
    const argsOf = (verdict: Settlement["verdict"]) =>
      planSettlements([{ delivery: delivery("a", 1, 1), verdict }])
        .steps.flat()
        .slice(4);
    const next = ["next", "5", "3|g|1", "2u", "0|0|1|t|b| {}\nb", ""];
    expect(argsOf({ kind: "ack", enqueue, saved: "x" })).toEqual(["1a*1", ...next]);
    expect(argsOf({ kind: "ack", enqueue, keep, saved: "x" })).toEqual([
      ...["1k*1+", "1", "9", '"1"', ...next],
      '"x"',
    ]);
    expect(argsOf({ kind: "retry", delayMs: 2, isFree: true, saved: "\n" })).toEqual(["1f2+", '"\\n"']);
    expect(argsOf({ kind: "save", saved: "" })).toEqual(["1s+", '""']);
    // Nothing to tell Redis about a text that ends with its job.
    expect(
      planSettlements([settlement(delivery("a", 1, 1), { kind: "ack", saved: "x" })]).steps.flat(),
    ).toEqual([...["1", "a", "1", "0"]]);
  });

  test("keep the order of the request, also over alternating leases", () => {
    const retry: Verdict = { kind: "retry", delayMs: 0 };
    const plan = planSettlements([
      settlement(delivery("a", 1, 2), retry),
      settlement(delivery("c", 1, 2)),
      settlement(delivery("b", 1, 1), retry),
      settlement(delivery("a", 2, 2)),
      settlement(delivery("c", 2, 2)),
    ]);
    expect(plan.steps.flat().join(" ")).toBe("4 a 0 1 1r0 c 2 0 b 0 1 1r0 a 0 1 2a");
    expect(plan.results(["d", "ld", "l", "d"])).toEqual(["done", "lost", "lost", "done", "done"]);
  });

  test("with a reply of the wrong size are an error", () => {
    const plan = planSettlements([settlement(delivery("a", 1, 2))]);
    for (const letters of [undefined, [], ["dd"], [1], ["d", "d"]])
      expect(plan.results(letters)).toBeUndefined();
  });
});

describe("the guard", () => {
  test("reads INFO, and objects only to evictions", () => {
    const signs = readEvictionInfo(
      "# Stats\r\nevicted_keys:3\r\n# Memory\r\nmaxmemory_policy:noeviction\r\n",
    );
    expect(signs).toEqual({ evicted: 3, policy: "noeviction" });
    expect(evictionProblem(signs, 3)).toBeUndefined();
    expect(evictionProblem(signs, 2)).toContain("evicted_keys");
    expect(evictionProblem({ ...signs, policy: "volatile-lru" }, 3)).toContain("noeviction");
    expect(evictionProblem({ policy: undefined, evicted: undefined }, 0)).toBeUndefined();
    expect(restartWarning("# Persistence\r\nloading:0\r\naof_enabled:0\r\n")).toContain("appendonly");
    expect(restartWarning("# Persistence\r\naof_enabled:1\r\n")).toBeUndefined();
    expect(restartWarning("")).toBeUndefined();
    // A restarted server counts from 0 again. Later evictions are noticed.
    expect(evictionBaseline(3, { policy: undefined, evicted: 0 })).toBe(0);
    expect(evictionBaseline(3, { policy: undefined, evicted: undefined })).toBe(3);
  });
});

describe("options", () => {
  test("get their defaults and are frozen", () => {
    const resolved = resolveRedisOptions({ url: "https://host/", token: "t" });
    expect(resolved).toMatchObject({
      url: "https://host",
      prefix: "eddy",
      onEvictions: "refuse",
      verifyEveryMs: 60_000,
    });
    expect(Object.isFrozen(resolved)).toBe(true);
  });

  test("that are invalid are refused without being repeated", () => {
    const good = { url: "https://host", token: "t" };
    const wrong: [object, ErrorConstructor][] = [
      [{ url: "redis://hunter2@host" }, TypeError],
      [{ url: "https://user:hunter2@host" }, TypeError],
      [{ url: "https://host?_token=hunter2" }, TypeError],
      [{ url: "hunter2" }, TypeError],
      [{ token: "" }, TypeError],
      [{ token: "hunter2 hunter2" }, TypeError],
      [{ prefix: "a{b}" }, TypeError],
      [{ verifyEveryMs: 0 }, TypeError],
      [{ maxBodyBytes: Number.NaN }, TypeError],
    ];
    for (const [change, kind] of wrong) {
      let error: unknown;
      try {
        resolveRedisOptions({ ...good, ...change });
      } catch (caught) {
        error = caught;
      }
      expect(error).toBeInstanceOf(kind);
      expect((error as Error).message).toMatch(/^Invalid \w+ .* to use the Redis broker: expected /);
      expect((error as Error).message).not.toContain("hunter2");
    }
  });
});
