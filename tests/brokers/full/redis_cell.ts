/** Each write that a job needs, with each way for Redis to be full. */
import { expect } from "bun:test";
import { RedisFixture } from "../../support/redis_fixture.ts";
import { UpstashModel } from "../../support/upstash_model.ts";
import { checkCell } from "./cell.ts";
import { WRITES } from "./writes.ts";

/** The keys that grow with the number of jobs. Those after `next` are of the follow-ups' queue. */
const KEYS = [
  ...["ready:1", "returned", "delayed", "lines", "waiting", "dead", "dead:order", "dead:ids", "done"],
  ...["records", "records:names", "records:due", "next ready:1", "next delayed", "next lines"],
];

/** A key and the database are full at Upstash's limits. */
export const REDIS_CELLS = [...KEYS, "database", "maxmemory"].flatMap((label) =>
  Object.keys(WRITES).map((write) => [label, write]),
);

function atMaxmemory(redis) {
  return {
    connect: () => redis.connect(),
    bindings: { EDDY_BROKER: redis.gateway.url, EDDY_BROKER_TOKEN: redis.gateway.token },
    fill: () => redis.server.command("CONFIG", "SET", "maxmemory", "1"),
    makeRoom: () => redis.server.command("CONFIG", "SET", "maxmemory", "0"),
    cause: /maxmemory/,
  };
}

function onUpstash(upstash, label, write) {
  const isKey = label !== "database";
  return {
    connect: () => upstash.connect(),
    bindings: { EDDY_BROKER: upstash.url, EDDY_BROKER_TOKEN: "model" },
    fill() {
      if (isKey) upstash.fullKey = `eddy:{work}:${label}`.replace("}:next ", "-next}:");
      else upstash.refuse({ kind: "full", nth: 1 });
    },
    makeRoom() {
      upstash.fullKey = undefined;
      upstash.refuse(undefined);
    },
    cause: isKey ? /max single record size exceeded/ : /DB capacity quota exceeded/,
    // A run keeps its slot while its save waits for room.
    mayStall: !isKey || (WRITES[write].workflow && /^(records|next delayed)/.test(label)),
  };
}

export async function checkRedisCell(runner, label, write) {
  const redis = new RedisFixture({});
  await redis.start();
  const upstash = new UpstashModel(redis);
  await using _ = { [Symbol.asyncDispose]: () => upstash.stop().then(() => redis.stop()) };
  const way = label === "maxmemory" ? atMaxmemory(redis) : onUpstash(upstash, label, write);
  const outcome = await checkCell(runner, write, { ...way, label, name: "work" });
  if (label === "maxmemory") expect(outcome).toBe("all end");
}
