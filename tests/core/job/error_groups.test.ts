import { expect, test } from "bun:test";
import { groupByError, isInGroup } from "../../../src/job/error_groups.ts";

const groupsOf = (...errors: string[]) => groupByError(errors.map((error) => ({ error })));

test.each([
  "HTTP # from /orders/7",
  "# from storage: bad key",
  "ApiError: # Too many",
  "Request failed with status code #",
  "GET /a1: # Forbidden",
  "Stripe returned #",
])("status codes keep errors apart: %s", (form) => {
  const errors = ["401", "429", "503"].map((code) => form.replace("#", code));
  expect(groupsOf(...errors).map(({ error }) => error)).toEqual(errors);
});

test("a group keeps the numbers that all of its errors share, and its error finds them", () => {
  const errors = ["No S3 key for order 404…", "No S3 key for order 500…", "No S3 key for order a-7…\nat x"];
  const [group, ...others] = groupsOf("other", ...errors);
  expect([group!.error, others.length]).toEqual(["No S3 key for order ……", 1]);
  expect(errors.every((error) => isInGroup(error, group!.error))).toBe(true);
  for (const error of ["No R2 key for order 1…", "No S3 key for order x…", "No S3 key for order 1… yet"])
    expect(isInGroup(error, group!.error)).toBe(false);
});
