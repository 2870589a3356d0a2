/** Crosses each write of a worker with each way for Redis to be full. */
import { afterEach, describe, expect, test } from "bun:test";
import { redisForFile } from "../../support/redis_fixture.ts";
import { sized } from "../../support/sized.ts";
import { upstashForFile } from "../../support/upstash_model.ts";
import { checkCell } from "./cell.ts";
import { WRITES } from "./writes.ts";

const redis = redisForFile();
const upstash = upstashForFile(redis);
afterEach(() => redis.server.command("FLUSHALL"));

const ALL = Object.keys(WRITES);

/** The keys that grow with the number of jobs. Those after `next` are of the follow-ups' queue. */
const KEYS = [
  ...["ready:1", "returned", "delayed", "lines", "waiting", "dead", "dead:order", "dead:ids", "done"],
  ...["records", "records:names", "records:due", "next ready:1", "next delayed", "next lines"],
];
const SAMPLE = [
  ["dead", "dead letter"],
  ["dead", "dead letter under limits"],
  ["delayed", "retry with a key"],
  ["delayed", "sleep"],
  ["returned", "release"],
  ["done", "result"],
  ["next delayed", "delayed follow-up"],
  ["next delayed", "saved follow-up"],
];

const ON_UPSTASH = {
  name: "work",
  connect: () => upstash.connect(),
  makeRoom() {
    upstash.fullKey = undefined;
    upstash.refuse(undefined);
  },
};
afterEach(ON_UPSTASH.makeRoom);

describe("at Upstash's limit", () => {
  const cells = KEYS.flatMap((key) => ALL.map((write) => [key, write]));
  test.each(sized(SAMPLE, cells))("for the key %s: %s", (label, write) =>
    checkCell(write, {
      ...ON_UPSTASH,
      label,
      fill() {
        upstash.fullKey = `eddy:{work}:${label}`.replace("}:next ", "-next}:");
      },
      cause: /max single record size exceeded/,
      // A run keeps its slot while its save waits for room.
      mayStall: WRITES[write].workflow && /^(records|next delayed)/.test(label),
    }),
  );

  test.each(sized(["retry"], ALL))("for the database: %s", (write) =>
    checkCell(write, {
      ...ON_UPSTASH,
      label: "database",
      fill: () => upstash.refuse({ kind: "full", nth: 1 }),
      cause: /DB capacity quota exceeded/,
      mayStall: true,
    }),
  );
});

test.each(sized(["dead letter", "saved follow-up"], ALL))("at maxmemory, all jobs end: %s", async (write) => {
  const outcome = await checkCell(write, {
    label: "maxmemory",
    name: redis.name(),
    connect: () => redis.connect(),
    fill: () => redis.server.command("CONFIG", "SET", "maxmemory", "1"),
    makeRoom: () => redis.server.command("CONFIG", "SET", "maxmemory", "0"),
    cause: /maxmemory/,
  });
  expect(outcome).toBe("all end");
});
