import { expect, test } from "bun:test";
import { plainError } from "../../../src/util/plain_error.ts";

test("a stored error has its dates as text, and no empty objects in place of collections", () => {
  const fields = {
    retryAt: new Date(0),
    map: new Map([[1, 2]]),
    set: new Set([1]),
    bytes: new ArrayBuffer(1),
  };
  expect(plainError(Object.assign(new Error("Busy"), fields))).toEqual({
    name: "Error",
    message: "Busy",
    retryAt: "1970-01-01T00:00:00.000Z",
  });
});
