/** Each write of a worker, with each way for Redis to be full. */
import { test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { checkRedisCell, REDIS_CELLS } from "./redis_cell.ts";

const SAMPLE = [
  ["dead", "dead letter"],
  ["dead", "dead letter under limits"],
  ["delayed", "retry with a key"],
  ["delayed", "sleep"],
  ["returned", "release"],
  ["done", "result"],
  ["next delayed", "delayed follow-up"],
  ["next delayed", "saved follow-up"],
  ["database", "retry"],
  ["maxmemory", "dead letter"],
  ["maxmemory", "saved follow-up"],
];

test.each(sized(SAMPLE, REDIS_CELLS))(
  "%s: %s",
  (way, write) => checkRedisCell("worker", way, write),
  180_000,
);
