/**
 * Copies the values of a runtime's own classes. As a Worker, it copies those of R2.
 *
 * @module
 */
import { decodeValue, encodeValue } from "../../../src/define/values.ts";

/** Returns the stored form, and then each field of the copy or its error. */
export function fieldsOfCopy(value: unknown, ...names: string[]): unknown[] {
  const json = encodeValue(value, "It");
  const copy = decodeValue(json) as Record<string, unknown>;
  console.error(copy);
  const read = (name: string) => {
    try {
      return copy[name];
    } catch (error) {
      return String(error);
    }
  };
  return [json, ...names.map(read)];
}

type Bucket = Record<"put" | "get", (...parts: string[]) => Promise<unknown>>;

export default {
  fetch: async (_: Request, { FILES }: { FILES: Bucket }) =>
    Response.json([
      fieldsOfCopy(await FILES.put("a", "abc"), "size"),
      fieldsOfCopy(await FILES.get("a"), "key", "text"),
    ]),
};
