/**
 * Tests the code that reads stored jobs with damaged data: it returns a value or an explanation, never
 * throws, and quotes nothing.
 */
import "../support/nats_library.ts";
import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { bytes, job } from "../../adapters/conformance/steps.ts";
import { parseLater } from "../../adapters/nats/delayed/subjects.ts";
import {
  asciiJson,
  decodeHeaders,
  HEADER,
  ownHeaders,
  readEnvelope,
  toNats,
} from "../../adapters/nats/messages/envelope.ts";
import { parseAckSubject, rawBodyOf } from "../../adapters/nats/messages/pulled_job.ts";
import { readPeeked } from "../../adapters/redis/admin/peek.ts";
import { harmlessPartOf } from "../../adapters/redis/connection/errors.ts";
import { newRecord, readRecord } from "../../adapters/redis/format/job_record.ts";
import { isHeaderValue, isJobId, type JobState } from "../../src/broker.ts";
import { type Codec, decodeBody, encodeBody } from "../../src/define/body.ts";
import { BODY, body, expectClean, expectNoCanary, text, tried } from "../support/hostile.ts";

const CODECS: readonly Codec[] = ["json", "text", "bytes"];
const anyId = fc.stringMatching(/^[!-{}~]{1,40}$/);
const sayable = fc.stringMatching(/^[\t\x20-\x7e]{0,40}$/);
const headerName = fc.oneof(
  fc.stringMatching(/^[a-z0-9][a-z0-9_-]{0,20}$/),
  fc.constantFrom("constructor", "eddy-id", "nats-msg-id", "content-length"),
);

describe("a codec", () => {
  test("reads any body, or explains why it cannot", async () => {
    await fc.assert(
      fc.property(body, fc.constantFrom(...CODECS), (stored, codec) => {
        let value: unknown;
        try {
          value = decodeBody(codec, stored);
        } catch (error) {
          expect(error).toBeInstanceOf(TypeError);
          expect((error as Error).message).toMatch(/^The body is not (valid JSON|UTF-8 text)\. [A-Z][^.]+$/);
          expectNoCanary(String((error as Error).stack));
          return;
        }
        // Half a surrogate pair cannot be encoded.
        if (codec === "json" || (typeof stored === "string" && !stored.isWellFormed())) return;
        expect(bytes(encodeBody(codec, value))).toEqual(bytes(stored));
      }),
      tried(3_000),
    );
    expectClean();
  });

  test("decodes values as they were encoded", async () => {
    await fc.assert(
      fc.property(fc.jsonValue(), fc.string({ unit: "grapheme" }), fc.uint8Array(), (value, some, raw) => {
        const whole: unknown = JSON.parse(JSON.stringify(value));
        expect(decodeBody("json", encodeBody("json", value))).toEqual(whole);
        expect(decodeBody("text", bytes(encodeBody("text", some)))).toBe(some);
        expect(decodeBody("bytes", encodeBody("bytes", raw))).toEqual(raw);
      }),
      tried(1_000),
    );
  });

  test("explains why a value cannot be encoded, without quoting it", () => {
    const circle: Record<string, unknown> = { [BODY]: BODY };
    circle.self = circle;
    const thrower = {
      toJSON() {
        throw new Error(BODY);
      },
    };
    for (const codec of CODECS) {
      for (const value of [
        circle,
        thrower,
        10n,
        Symbol(BODY),
        () => BODY,
        undefined,
        `${BODY}\ud800`,
        [BODY],
      ]) {
        let told = "";
        try {
          encodeBody(codec, value);
        } catch (error) {
          expect(error).toBeInstanceOf(TypeError);
          told = String((error as Error).stack);
          expect((error as Error).cause).toBeUndefined();
        }
        expectNoCanary(told);
      }
    }
  });
});

describe("a record of Redis", () => {
  /** A valid record with text inserted, removed or replaced. */
  const mangled = fc
    .tuple(anyId, body, text, fc.nat(), fc.nat(40))
    .map(([id, stored, rubbish, where, cut]) => {
      const record = `000000000007|1700000000000|${newRecord(job(id, { body: stored, headers: { trace: "a" } }))}`;
      const at = where % (record.length + 1);
      return record.slice(0, at) + rubbish + record.slice(at + cut);
    });

  test("is read without an error, however it was damaged", async () => {
    await fc.assert(
      fc.property(fc.oneof(mangled, text), (record) => {
        const read = readRecord(record);
        expect(read.id === "" || isJobId(read.id)).toBe(true);
        expect(["high", "normal", "low"]).toContain(read.priority);
        expectNoCanary(read.broken ?? "");
      }),
      tried(3_000),
    );
    expectClean();
  });

  test("can be shown by peek, however it was damaged", async () => {
    const states = fc.constantFrom<JobState>("ready", "delayed", "held", "dead");
    await fc.assert(
      fc.property(states, fc.array(fc.oneof(mangled, text), { maxLength: 4 }), (state, found) => {
        for (const one of readPeeked(
          "q:",
          state,
          found.map((one) => [one, "1"]),
        ))
          expect(one.id).not.toBe("");
      }),
      tried(1_000),
    );
  });

  test("is not part of errors from the server", async () => {
    await fc.assert(
      fc.property(
        text,
        fc.constantFrom("ERR ", "WRONGTYPE ", "NOPERM ", "", "ERR unknown command "),
        (some, code) => {
          const told = harmlessPartOf(`${code}${some} '${BODY}', with args beginning with: '${BODY}'`);
          expectNoCanary(told);
          expect(told.length).toBeLessThan(100);
        },
      ),
      tried(1_000),
    );
  });
});

describe("an envelope of NATS", () => {
  const read = (block: string) => readEnvelope(decodeHeaders(new TextEncoder().encode(block)));

  test("is read with any headers", async () => {
    const name = fc.oneof(fc.constantFrom(...Object.values(HEADER), "__proto__", "constructor", "X-Y"), text);
    await fc.assert(
      fc.property(fc.array(fc.tuple(name, fc.oneof(text, body.map(String)))), (list) => {
        const envelope = read(
          `NATS/1.0\r\n${list.map(([key, value]) => `${key}: ${value}\r\n`).join("")}\r\n`,
        );
        expect(envelope.id === undefined || isJobId(envelope.id)).toBe(true);
        expect(envelope.attemptsBefore).toBeGreaterThanOrEqual(0);
        for (const value of Object.values(envelope.headers)) expect(value).toBeString();
      }),
      tried(3_000),
    );
    expectClean();
  });

  test("cannot have a header whose value starts another header", async () => {
    await fc.assert(
      fc.property(
        fc.dictionary(headerName, fc.oneof(text, sayable), { maxKeys: 4 }),
        text,
        (headers, any) => {
          const error = any.toWellFormed();
          const list = [...ownHeaders({ headers }), [HEADER.error, asciiJson(error)] as const];
          const block = String(toNats(list));
          expect(block.split("\r\n")).toHaveLength(list.length + 3);
          const envelope = read(block);
          // Headers that no producer could have written are not read either.
          const kept = Object.entries(headers).filter(([, value]) => isHeaderValue(value));
          expect({ ...envelope.headers }).toEqual(Object.fromEntries(kept));
          expect(envelope.error).toBe(error);
        },
      ),
      tried(2_000),
    );
  });

  test("has subjects that are never confused with invalid ones", async () => {
    await fc.assert(
      fc.property(text, fc.uint8Array(), (some, raw) => {
        for (const subject of [
          some,
          `$JS.ACK.${some}`,
          `eddy.jobs.a.later.${some}`,
          `$JS.ACK.a.b.1.2.3.${some}`,
        ]) {
          parseAckSubject(subject);
          parseLater(subject);
        }
        expect(bytes(rawBodyOf(raw))).toEqual(new Uint8Array(raw));
      }),
      tried(1_000),
    );
  });
});
