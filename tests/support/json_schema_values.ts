/**
 * Random values that fit a JSON Schema, as far as the description of the HTTP API uses it.
 *
 * @module
 */
import type { JsonSchema } from "@valibot/to-json-schema";
import * as fc from "fast-check";

/** Returns values that fit the schema. */
export function valuesOf(schema: JsonSchema): fc.Arbitrary<unknown> {
  if (schema.const !== undefined) return fc.constant(schema.const);
  if (schema.enum !== undefined) return fc.constantFrom(...schema.enum);
  switch (schema.type) {
    case "boolean":
      return fc.boolean();
    case "integer":
      return integersFrom(schema.minimum ?? 0, schema.maximum ?? Number.MAX_SAFE_INTEGER);
    case "string":
      if (schema.contentEncoding === "base64") return fc.base64String();
      return schema.pattern === undefined
        ? fc.string({ minLength: schema.minLength ?? 0, unit: "binary" })
        : fc.stringMatching(new RegExp(schema.pattern));
    case "array":
      return fc.array(valuesOf(schema.items as JsonSchema), {
        minLength: schema.minItems ?? 0,
        maxLength: schema.maxItems ?? 10,
      });
    case "object":
      return fc.record(
        Object.fromEntries(
          Object.entries(schema.properties ?? {}).map(([name, one]) => [name, valuesOf(one as JsonSchema)]),
        ),
        { requiredKeys: [...(schema.required ?? [])] },
      );
    default:
      return fc.jsonValue();
  }
}

/** Returns small numbers, and any others up to the largest. */
function integersFrom(min: number, max: number): fc.Arbitrary<number> {
  const small = fc.integer({ min, max: Math.min(max, min + 100) });
  return fc.oneof(small, fc.bigInt(BigInt(min), BigInt(max)).map(Number));
}
