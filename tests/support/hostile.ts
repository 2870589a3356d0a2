/**
 * Shared by the hostile tests: a seed, secret words that must never be returned, and values that often cause
 * errors.
 *
 * `HOSTILE_SEED` sets the seed, and `HOSTILE_RUNS` multiplies the number of attempts.
 *
 * @module
 */
import { expect } from "bun:test";
import * as fc from "fast-check";

const SEED = Number(process.env.HOSTILE_SEED ?? 20_261_130);
const TIMES = Number(process.env.HOSTILE_RUNS ?? 1);
console.log(`hostile: HOSTILE_SEED=${SEED} HOSTILE_RUNS=${TIMES}`);

/** A word in bodies. It may be returned only if a body was requested. */
export const BODY = "canary-body-7d21";
/** The secret for everything that needs one. It must never be returned. */
export const TOKEN = "canary-token-c09f";

/** The settings for each property. */
export function tried(numRuns: number): { readonly seed: number; readonly numRuns: number } {
  return { seed: SEED, numRuns: numRuns * TIMES };
}

/** Checks that a text contains none of the secret words. */
export function expectNoCanary(text: string): void {
  // The failure's message would contain the text itself, so it only names the word.
  const told = [BODY, TOKEN].filter((secret) => text.includes(secret));
  expect(told).toEqual([]);
}

/** Returns arrays nested to this depth. */
export function nested(depth: number): string {
  return "[".repeat(depth) + "]".repeat(depth);
}

const fragment = fc.oneof(
  fc.constantFrom("__proto__", "constructor", "toString", "hasOwnProperty", "then", "length", ""),
  fc.string({ unit: "binary", maxLength: 20 }),
  fc.string({ unit: "grapheme", maxLength: 20 }),
  fc.constantFrom("\r\n", "\u0000", "\ud800", "../", "%2F", "*", ">", "{}", "|", "\u202e", BODY),
);

/** Texts of all kinds, also with lone surrogates and control characters. */
export const text = fc.array(fragment, { maxLength: 4 }).map((parts) => parts.join(""));

/** Valid JSON, with keys that could change prototypes. */
export const json = fc.oneof(
  fc.jsonValue({ maxDepth: 3 }).map((value) => JSON.stringify(value)),
  fc.dictionary(text, fc.jsonValue({ maxDepth: 1 })).map((value) => JSON.stringify(value)),
  fc.constantFrom(
    `{"__proto__":{"polluted":"${BODY}"},"to":"${BODY}"}`,
    `{"constructor":{"prototype":{"polluted":1}},"to":5}`,
    `{"to":"ada@example.com","to":"${BODY}"}`,
    `{"to":"ada@example.com","note":"${BODY}"}`,
    `{"${"k".repeat(20_000)}${BODY}":1}`,
    "1e999",
    "-0",
    `"${BODY}"`,
  ),
  fc.constantFrom(10, 1_000, 50_000).map(nested),
);

/** Bodies: JSON, almost JSON, any bytes, and many lines. */
export const body: fc.Arbitrary<string | Uint8Array<ArrayBuffer>> = fc.oneof(
  json,
  json.map((whole) => `${BODY}${whole}`),
  json.map((whole) => whole.slice(0, -1)),
  fc.array(json, { maxLength: 5 }).map((lines) => lines.join("\n")),
  text.map((some) => `${BODY}${some}`),
  fc.uint8Array({ maxLength: 300 }).map((bytes) => new Uint8Array(bytes)),
  fc
    .uint8Array({ maxLength: 50 })
    .map((bytes) => new Uint8Array([...new TextEncoder().encode(`{"to":"${BODY}`), 0xff, ...bytes])),
);

/** No object may have a property that a body added to a prototype. */
export function expectClean(): void {
  expect(({} as Record<string, unknown>).polluted).toBeUndefined();
}
