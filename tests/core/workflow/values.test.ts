import { expect, test } from "bun:test";
import { inspect } from "node:util";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { registerBuffer } from "../../../runtimes/platform/shared/buffer_class.ts";
import { shownValue } from "../../../src/define/shown_value.ts";
import { decodeValue, encodeExactly, encodeValue } from "../../../src/define/values.ts";
import { plainError } from "../../../src/util/plain_error.ts";
import { app } from "./app.ts";

const once = <T>(value: T, what: string) => decodeValue(encodeValue(value, what)) as T;
const copied = <T>(value: T) => once(once(value, "First"), "Second");
class Price {
  cents = 5;
  apiKey = "hunter2";
  self = this;
  toString = () => "5";
  toJSON() {}
  *[Symbol.iterator]() {}
}

test("each use of a lost part throws, also in a copy of a copy", async () => {
  const copy = await copied(new Price());
  expect([copy.cents, copy.self === copy]).toEqual([5, true]);
  for (const use of [
    () => `${copy}`,
    () => +copy,
    () => JSON.stringify(copy),
    () => ({ ...copy }),
    () => [...copy],
    () => copy.apiKey,
  ])
    expect(use).toThrow(/^First has a copy of (Price|Function)/);
  for (const text of [inspect(copy), Bun.inspect(copy), JSON.stringify(shownValue(copy))])
    expect(text).toContain("cents");
  expect(encodeExactly(new Price())).toBeUndefined();
});

test("subclasses keep the methods of arrays, maps and errors", () => {
  expect(copied(class extends Array {}.of(1, 2)).map(String)).toEqual(["1", "2"]);
  expect(copied(new (class extends Map<number, number> {})([[1, 2]])).get(1)).toBe(2);
  expect(String(copied(new RangeError("Far")))).toBe("RangeError: Far");
});

test("plain rows are whole, and keep their stored form", () => {
  registerBuffer();
  const row = { password: "a", config: { token: 1n }, client: new Date(0), secret: Buffer.from("a") };
  expect(decodeValue(encodeExactly(row)!)).toStrictEqual(row);
  expect(encodeExactly(new Set([1n]))).toBe('{"eddy:value":[["Set",1],["BigInt","1"]]}');
});

test("a registered class comes back whole, and a removed one throws", () => {
  class Money {
    cents: number;
    constructor(cents: number) {
      this.cents = cents;
    }
  }
  const entry = {
    type: Money,
    encode: (one: Money) => one.cents,
    decode: (cents: number) => new Money(cents),
  };
  createJobs({ classes: { Money: entry } });
  expect(copied(new Money(0))).toStrictEqual(new Money(0));
  const removed = copied(decodeValue(encodeExactly(new Money(3))!.replace("Money", "Gone")) as Money);
  expect(() => removed.cents).toThrow("Gone, which is not registered");
  expect(shownValue(removed)).toBe(3);
  expect(() => createJobs({ classes: { Money: { ...entry, decode: Number } } })).toThrow(
    "already registered",
  );
});

test("a plain child cannot return a registered instance that JSON would empty", async () => {
  class Sealed {
    #cents = 5;
    get cents() {
      return this.#cents;
    }
  }
  createJobs({ classes: { Sealed: { type: Sealed, encode: () => 5, decode: () => new Sealed() } } });
  const prices = queue("prices").handle(() => new Sealed());
  const one = await app("worker", (run) => run.invoke("price", prices, null), { others: () => [prices] });
  expect((await one.after()).failure?.message).toContain("an instance of Sealed");
});

test("nor one that JSON would change through toJSON", async () => {
  class Amount {
    toJSON = () => "1.5";
  }
  createJobs({ classes: { Amount: { type: Amount, encode: () => 1.5, decode: () => new Amount() } } });
  const prices = queue("prices").handle(() => ({ amount: new Amount() }));
  const one = await app("worker", (run) => run.invoke("price", prices, null), { others: () => [prices] });
  expect((await one.after()).failure?.message).toContain("an instance of Amount");
});

test("a plain child that returns only private fields is warned of", async () => {
  class Hidden {
    #cents = 5;
    get cents() {
      return this.#cents;
    }
  }
  const prices = queue("prices").handle(() => ({ price: new Hidden(), none: {} }));
  const one = await app("worker", (run) => run.invoke("price", prices, null), { others: () => [prices] });
  await one.after();
  expect(one.logs.join()).toContain("an instance of Hidden");
});

test("an undo gets the copy, and the failure names the step", async () => {
  const one = await app("worker", async (run, { see }) =>
    (await run.step("quote", () => new Price(), { undo: ({ cents }) => see(cents) })).toJSON(),
  );
  expect((await one.after()).failure?.message).toMatch(/step "quote".*Price.*classes/i);
  expect(one.seen).toEqual([5]);
});

test("a copy in a body is refused with the copy's own error", async () => {
  const prices = queue("prices").handle(() => {});
  const one = await app("worker", async (run) =>
    run.enqueue(prices, await run.step("quote", () => ({ price: new Price() }))),
  );
  expect((await one.after()).failure?.message).toMatch(/step "quote" has a copy of/);
});

test("the fields that an instance serves through a Proxy throw, and its own ones stay", async () => {
  class Model {
    id = 1;
  }
  const serving = <T extends object>(target: T) =>
    new Proxy(target, {
      get: (own, name, self) => (name === "title" ? "Hello" : Reflect.get(own, name, self)),
    });
  class Inheriting extends Model {}
  Object.setPrototypeOf(Inheriting.prototype, serving(Model.prototype));
  for (const model of [serving(new Model()), new Inheriting()]) {
    const one = await app("worker", async (run, { see }) => {
      see(Object(await run.step("plain", () => new Model())).title);
      const post = await run.step("load", () => model);
      see(JSON.stringify(post));
      see(Object(await run.step("again", () => post)).title);
    });
    expect((await one.after()).failure?.message).toMatch(/step "load".*"title" was not stored.*classes/);
    expect(one.seen).toEqual([undefined, '{"id":1}']);
  }
});

test("an error keeps fields that only look secret", () => {
  const fields = {
    name: "E",
    message: "m",
    requiresAuthentication: true,
    maxTokens: 1,
    authorId: 7,
    _tag: "T",
  };
  expect(plainError({ ...fields, access_token: "a" })).toEqual(fields);
});
