/**
 * Tests keys of a queue that have the wrong type. Once the key is correct again, the same request works, and
 * no job is lost or duplicated.
 */
import { describe, expect, test } from "bun:test";
import {
  ACK,
  bytes,
  DEAD,
  job,
  leaseId,
  put,
  RELEASE,
  RETRY,
  settle,
  take,
} from "../../../adapters/conformance/steps.ts";
import { KEY_NAMES } from "../../../adapters/redis/scripts/base/head.ts";
import type { BrokerQueue, Delivery, JobState, NewJob, Verdict } from "../../../src/broker.ts";
import { BrokerError } from "../../../src/errors.ts";
import { redisForFile } from "../../support/redis_fixture.ts";

/** All keys except the one that marks the queue as existing. */
const KEYS = KEY_NAMES.filter((name) => name !== "queue");
const STATES: readonly JobState[] = ["ready", "delayed", "held", "dead", "done"];

const redis = redisForFile();

interface World {
  readonly queue: BrokerQueue;
  /** The name of one of its keys. */
  key(name: string): string;
  readonly jobs: readonly NewJob[];
}

/** The request, which is the same for each call. */
type Deed = () => Promise<unknown>;

const JOBS = [
  job("a", { priority: "high", body: "1" }),
  job("b", { body: "2" }),
  job("c", { priority: "low", body: "3" }),
];
/** The second one waits for the first. */
const KEYED = JOBS.map((one, at) => ({ ...one, key: at < 2 ? "k" : "l" }));

async function claimed({ queue, jobs }: World): Promise<readonly Delivery[]> {
  await put(queue, ...jobs);
  return await take(queue);
}

function claiming({ queue }: World): Deed {
  const id = leaseId();
  return () => queue.claim({ leaseId: id, max: 100, waitMs: 0 });
}

const settling = (verdict: Verdict) => async (world: World) => {
  const deliveries = await claimed(world);
  return () => settle(world.queue, deliveries, verdict);
};

const DEEDS: Readonly<Record<string, (world: World) => Promise<Deed>>> = {
  async enqueue(world) {
    const jobs = world.jobs.map((one) => ({ ...one, dedupe: true }));
    jobs.push(job("d", { delayMs: 60_000, dedupe: true, body: "4" }));
    // With another request id, to check that the first attempt left nothing behind.
    return () => world.queue.enqueue(leaseId(), jobs);
  },
  async "claim from all levels"(world) {
    await put(world.queue, ...world.jobs);
    return claiming(world);
  },
  async "claim from the inbox"(world) {
    await redis.server.command("RPUSH", world.key("inbox"), "1", "2");
    return claiming(world);
  },
  async "claim what came due"(world) {
    await put(world.queue, ...world.jobs.map((one) => ({ ...one, delayMs: 60_000 })));
    for (const member of (await redis.server.command(
      "ZRANGE",
      world.key("delayed"),
      "0",
      "-1",
    )) as string[]) {
      await redis.server.command("ZADD", world.key("delayed"), "1", member);
    }
    return claiming(world);
  },
  async "claim what a lease left"(world) {
    const [first] = await claimed(world);
    await redis.server.command("ZADD", world.key("leases"), "1", first?.leaseId ?? "");
    return claiming(world);
  },
  release: settling(RELEASE),
  retry: settling(RETRY),
  "retry later": settling({ kind: "retry", delayMs: 60_000 }),
  bury: settling(DEAD),
  keep: settling({ kind: "ack", keep: { forMs: 60_000, most: 10 } }),
  async "follow up"(world) {
    const deliveries = await claimed(world);
    const { name } = world.queue;
    return () =>
      world.queue.settle(
        deliveries.map((delivery, at) => {
          const enqueue = [{ queue: name, job: world.jobs[at] as NewJob, dedupeWindowMs: 0 }];
          return { delivery, verdict: { kind: "ack", enqueue } };
        }),
      );
  },
  async "run now"(world) {
    await put(world.queue, ...world.jobs.map((one) => ({ ...one, delayMs: 60_000 })));
    return () => world.queue.runNow?.("b") as Promise<unknown>;
  },
  async abandon(world) {
    const [first] = await claimed(world);
    return () => world.queue.abandon?.([first?.leaseId ?? ""]) as Promise<void>;
  },
  async peek(world) {
    await redis.server.command("RPUSH", world.key("inbox"), "1", "2");
    return () => world.queue.peek?.("ready", 10) as Promise<unknown>;
  },
  async redrive(world) {
    await settle(world.queue, await claimed(world), DEAD);
    return () => world.queue.redrive?.({ limit: 10 }) as Promise<unknown>;
  },
};

describe.each([
  ["is left alone by", JOBS],
  ["is left alone in a queue with keys by", KEYED],
])("%s", (_, jobs) => {
  for (const [name, prepare] of Object.entries(DEEDS)) {
    test(name, async () => {
      let failures = 0;
      for (const key of KEYS) {
        const queue = await redis.fresh();
        if (jobs === KEYED) {
          await put(queue, job("first", { key: "k" }));
          await settle(queue, await take(queue), ACK);
        }
        const world = { queue, key: (one: string) => `eddy:{${queue.name}}:${one}`, jobs };
        const deed = await prepare(world);
        const here = world.key(key);
        const wasThere = (await redis.server.command("EXISTS", here)) === 1;
        if (wasThere) await redis.server.command("RENAME", here, "kept");
        await redis.server.command("SET", here, "of another type");
        await deed().catch((error: unknown) => {
          expect(error).toBeInstanceOf(BrokerError);
          expect((error as BrokerError).message).toContain("with the wrong type");
          failures += 1;
        });
        await redis.server.command("DEL", here);
        if (wasThere) await redis.server.command("RENAME", "kept", here);
        await deed();
        const found: string[] = [];
        for (const state of STATES) {
          for (const { body } of (await queue.peek?.(state, 100)) ?? []) {
            found.push(new TextDecoder().decode(bytes(body)));
          }
        }
        const count = name === "enqueue" ? 4 : /inbox|peek/.test(name) ? 2 : 3;
        expect([key, ...found.sort()]).toEqual([key, ...["1", "2", "3", "4"].slice(0, count)]);
      }
      expect(failures).toBeGreaterThan(0);
    });
  }
});

test("nor is anything moved by a counter that is no number", async () => {
  for (const [name, prepare] of Object.entries(DEEDS)) {
    const queue = await redis.fresh();
    const world = { queue, key: (one: string) => `eddy:{${queue.name}}:${one}`, jobs: JOBS };
    const deed = await prepare(world);
    for (const place of ["", "x", "-1", "1e3", "9007199254740992"]) {
      const before = await redis.server.command("HGET", world.key("queue"), "place");
      await redis.server.command("HSET", world.key("queue"), "place", place);
      await expect(deed()).rejects.toThrow("with the wrong type (WRONGTYPE)");
      if (before === null) await redis.server.command("HDEL", world.key("queue"), "place");
      else await redis.server.command("HSET", world.key("queue"), "place", String(before));
    }
    await deed();
    let found = 0;
    for (const state of STATES) found += ((await queue.peek?.(state, 100)) ?? []).length;
    expect([name, found]).toEqual([name, name === "enqueue" ? 4 : /inbox|peek/.test(name) ? 2 : 3]);
  }
});
