/**
 * The conformance cases as a Worker: `POST /run?cell=NAME&stride=N` runs a cell's cases.
 *
 * @module
 */

import { DurableObject } from "cloudflare:workers";
import { Redis } from "@upstash/redis/cloudflare";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { durableObjectSqlite } from "../../../adapters/sqlite/connection/durable_object_driver.ts";
import { SqliteBroker } from "../../../adapters/sqlite/mod.ts";
import { DurableObjectBroker, type ObjectNamespace, queueObject } from "../../../runtimes/cloudflare/mod.ts";
import { natsEngine } from "../../brokers/conformance/nats_engine.ts";
import { type CaseResult, CELLS, type CellName } from "./cells.ts";
import { runCell } from "./run_cell.ts";

interface Env {
  readonly UPSTASH_REDIS_REST_URL: string;
  readonly UPSTASH_REDIS_REST_TOKEN: string;
  /** The address that lets time pass for Redis. */
  readonly REDIS_CLOCK: string;
  readonly NATS_URL: string;
  readonly QUEUES: ObjectNamespace;
  readonly INSIDE: ObjectNamespace;
}

/** An object that stores jobs and runs none. */
export class Queues extends queueObject<Env>() {}

/** Runs the cases within an object. */
export class Inside extends DurableObject<Env> {
  async run(stride: number): Promise<CaseResult[]> {
    const database = durableObjectSqlite(this.ctx.storage);
    let nowMs = 1_700_000_000_000;
    return await runCell(CELLS["object's sqlite"], stride, {
      connect: () => new SqliteBroker({ database, wallNow: () => nowMs }),
      passMs: async (ms) => {
        nowMs += ms;
      },
      stop: async () => {},
    });
  }
}

const passReal = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

async function runNamed(
  name: Exclude<CellName, "postgres">,
  stride: number,
  env: Env,
): Promise<CaseResult[]> {
  switch (name) {
    case "memory": {
      let nowMs = 0;
      const engine = new MemoryBroker({ now: () => nowMs, wallNow: () => 1_700_000_000_000 + nowMs });
      return await runCell(CELLS[name], stride, {
        connect: () => engine.connect(),
        passMs: async (ms) => {
          nowMs += ms;
        },
        stop: async () => {},
      });
    }
    case "object's sqlite":
      return await (env.INSIDE.get(env.INSIDE.idFromName("cases")) as Inside).run(stride);
    case "durable object":
      return await runCell(CELLS[name], stride, {
        connect: () => new DurableObjectBroker({ namespace: env.QUEUES }),
        passMs: passReal,
        stop: async () => {},
      });
    case "redis":
      return await runCell(CELLS[name], stride, {
        connect: () => new RedisBroker({ redis: Redis.fromEnv(env) }),
        passMs: async (ms) => {
          await fetch(env.REDIS_CLOCK, { method: "POST", body: String(ms) });
        },
        stop: async () => {},
      });
    case "nats":
      return await runCell(
        CELLS[name],
        stride,
        natsEngine((index) => new NatsBroker({ url: env.NATS_URL, index })),
      );
  }
}

export default {
  async fetch(request: Request, env: Env): Promise<Response> {
    const { searchParams } = new URL(request.url);
    const cell = searchParams.get("cell") ?? "";
    if (!Object.hasOwn(CELLS, cell)) return new Response("no such cell", { status: 404 });
    return Response.json(
      await runNamed(cell as Exclude<CellName, "postgres">, Number(searchParams.get("stride")), env),
    );
  },
};
