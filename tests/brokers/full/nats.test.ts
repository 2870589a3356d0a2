// needs: nats
/** Each write of a worker, with each way for NATS to be full. */
import { test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { checkNatsCell, NATS_CELLS } from "./nats_cell.ts";

const SAMPLE = [
  ["jobs, max_bytes", "release"],
  ["next queue, max_bytes", "follow-up"],
  ["state, max_msgs", "result"],
  ["dead letters, max_bytes", "dead letter"],
];

test.each(sized(SAMPLE, NATS_CELLS))("%s: %s", (way, write) => checkNatsCell("worker", way, write), 180_000);
