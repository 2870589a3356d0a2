/** Tests that errors about bodies say what was expected, and quote nothing. */
import { describe, expect, test } from "bun:test";
import { type } from "arktype";
import * as v from "valibot";
import * as z from "zod";
import { faultOf, type StandardSchema } from "../../../src/define/body.ts";

const fault = async (schema: StandardSchema, body: unknown) =>
  (await faultOf({ codec: "json", schema }, JSON.stringify(body)))!;
const ADDRESS = "Enter a valid address";

const LIBRARIES = {
  valibot: {
    schema: v.object({
      count: v.number(),
      plan: v.picklist(["free", "pro"]),
      to: v.pipe(v.string(), v.email(ADDRESS)),
      age: v.pipe(v.number(), v.minValue(18)),
      name: v.string(),
    }),
    says: [
      "Invalid type: expected number",
      'Invalid type: expected ("free" | "pro")',
      "Invalid value: expected >=18",
      "Required, but missing",
    ],
    date: v.object({ at: v.date() }),
    strict: v.strictObject({}),
    refusing: (message: string) =>
      v.pipe(
        v.unknown(),
        v.check(() => false, message),
      ),
  },
  Zod: {
    schema: z.object({
      count: z.number(),
      plan: z.enum(["free", "pro"]),
      to: z.email(ADDRESS),
      age: z.number().min(18),
      name: z.union([z.string(), z.null()]),
    }),
    says: [
      "Invalid input: expected number",
      'Invalid option: expected one of "free"|"pro"',
      "Too small: expected number to be >=18",
      "Invalid input: expected string or null",
    ],
    date: z.object({ at: z.date() }),
    strict: z.strictObject({}),
    refusing: (message: string) => z.unknown().refine(() => false, message),
  },
  ArkType: {
    schema: type({
      count: "number",
      plan: "'free' | 'pro'",
      to: type("string.email").configure({ message: ADDRESS }),
      age: "number >= 18",
      name: "string",
    }),
    says: [
      "Must be a number",
      'Must be "free" or "pro"',
      "Must be at least 18",
      "Must be a string, but is missing",
    ],
    date: type({ at: "Date" }),
    strict: type({ "+": "reject" }),
    refusing: (message: string) => type("string").configure({ message }),
  },
};

describe.each(Object.entries(LIBRARIES))("%s", (_, { schema, says, date, strict, refusing }) => {
  test("names each field and what was expected", async () => {
    const body = {
      count: "hush",
      plan: "hush",
      to: "not an address",
      age: 17,
      other: ["free", "number", 18],
    };
    const { reason, issues } = await fault(schema, body);
    const [count, plan, age, name] = says as [string, string, string, string];
    expect(Object.fromEntries(issues.map(({ path, message }) => [path, message]))).toEqual({
      count,
      plan,
      age,
      name,
      to: ADDRESS,
    });
    expect(reason).toContain(`to (${ADDRESS})`);
    expect(reason).not.toMatch(/hush|17|JSON/);
  });

  test("explains why a Date does not fit", async () => {
    const { reason } = await fault(date, { at: new Date(0) });
    expect(reason).toContain("JSON turns dates into strings");
    expect(reason).not.toContain("1970");
  });

  test("does not show an unknown field that could be data", async () => {
    const { reason } = await fault(strict, { "ada@example.com": "hush" });
    expect(reason).toMatch(/Unknown field|Must be removed/);
    expect(reason).not.toMatch(/ada|hush/);
  });

  test.each([
    ["ada@example.com is taken", "… is taken"],
    ["The domain example.com is blocked", "The domain … is blocked"],
    ["The card ending in 4242 has expired", "The card ending in … has expired"],
    ["Too long: Meet me at the old br", "Too long: …"],
    ['Got "a\\"b"', 'Got "…"'],
    ["Order at least 1\nitem", "Order at least 1 item"],
  ])("shows the custom message %j as %j", async (message, shown) => {
    const body = {
      id: 1,
      to: [" Ada@Example.com"],
      card: 555_542_424_242,
      text: "Meet me at the old bridge",
      q: 'a"b',
    };
    expect((await fault(refusing(message), body)).issues).toEqual([{ path: "", message: shown }]);
  });
});

test("a short value is hidden in the message about its own field", async () => {
  const schema = z.object({ age: z.number().min(18, { error: ({ input }) => `${input} is under 18` }) });
  expect((await fault(schema, { age: 8 })).reason).toEndWith("age (… is under 18)");
});
