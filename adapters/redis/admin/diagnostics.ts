/**
 * The doctor's checks of a Redis' settings, and the deletion of its scratch queue.
 *
 * @module
 */

import { BrokerError, type Diagnostics, type Finding, failed, ok, skipped, warning } from "../../kit/core.ts";
import type { RedisConnection } from "../connection/connection.ts";
import { orPlainInfo } from "../connection/data_loss.ts";
import type { RedisClient } from "../connection/transport.ts";

/** Reads INFO in a script, as workers do. A section that is not allowed there is left out. */
const READ_INFO = `
local text = ''
for _, section in ipairs({'memory', 'persistence', 'cluster'}) do
  local reply = redis.pcall('INFO', section)
  if type(reply) == 'string' then text = text .. reply .. '\\n' end
end
return text`;

/** Reads a key that it has not declared, as a script does that adds a job to another queue. */
const REACH = "return redis.call('EXISTS', ARGV[1])";

/** The keys of a scratch queue that have fixed names. The last one holds the sleeping run's journal. */
const KEYS =
  "queue leases ready:1 returned delayed dead dead:order dead:ids lines waiting records:runs records:run:r: tail:000000000001";

/** The doctor warns when this share of the memory is used. */
const NEARLY_FULL = 0.9;

const IS_CLUSTER = warning(
  "cluster",
  "Redis is in cluster mode. With this URL, a second shard would separate Eddy's queues",
  "Keep to one shard, or move the jobs to redis+cluster://HOST",
);

/** Returns the doctor's access to a Redis. */
export function redisDiagnostics(connection: RedisConnection, timeoutMs: number): Diagnostics {
  const client = connection.client(timeoutMs);
  const { prefix, onEvictions } = connection.options;
  return {
    fixes: {
      wake: `Allow the ${client.login} to SUBSCRIBE, and turn off response buffering in any proxy`,
    },
    async inspect() {
      const verb = "read the settings";
      const sections = await client.command(verb, "EVAL", READ_INFO, "0");
      if (typeof sections !== "string")
        throw new BrokerError(
          "redis",
          "open",
          `${client.origin} does not answer like Redis; set url to the REST address`,
        );
      const info = await orPlainInfo(client, verb, sections);
      const field = (name: string): string | undefined =>
        new RegExp(`^${name}:([\\w-]+)`, "m").exec(info)?.[1];
      return [
        checkEviction(field("maxmemory_policy"), onEvictions === "ignore"),
        checkDurability(field("aof_enabled")),
        // Upstash keeps data on disk, and its quota is in fields of its own.
        checkMemory(
          Number(field("total_data_size") ?? field("used_memory")),
          Number(field("max_data_size") ?? field("maxmemory")),
        ),
        field("cluster_enabled") === "1" && prefix[0] !== "{" ? IS_CLUSTER : await checkReach(client, prefix),
      ];
    },
    async deleteScratch(name, ids) {
      const verb = "delete the queue";
      const base = `${prefix}:{${name}}:`;
      const ends = ids?.flatMap((id) => [`request:${id}`, `lease:${id}`, `id:${id}`]) ?? [];
      const keys = [...KEYS.split(" "), ...ends].map((end) => base + end);
      // A scan may take many requests. It is needed only after a killed doctor, and never runs on Workers.
      let cursor = "0";
      while (!ids) {
        const reply = await client.command(verb, "SCAN", cursor, "MATCH", `${base}*`, "COUNT", "10000");
        const [next, found] = reply as [unknown, string[]];
        keys.push(...found.filter((key) => key.startsWith(base)));
        cursor = String(next);
        if (cursor === "0") break;
      }
      await client.command(verb, "DEL", ...keys);
    },
  };
}

async function checkReach(client: RedisClient, prefix: string): Promise<Finding> {
  const keys = [1, 2].map((number) => `${prefix}:{eddy-doctor-${number}}:queue`);
  try {
    await client.command("reach a second queue", "EVAL", REACH, "1", ...keys);
    return ok("other-queues", "A job can add jobs to other queues");
  } catch (error) {
    return failed(
      "other-queues",
      `A job that adds jobs to another queue will become a dead letter. ${(error as BrokerError).message}`,
      `On Upstash, turn off Lua Strict Key Locking. Elsewhere, let scripts use all keys ${prefix}:*`,
    );
  }
}

function checkEviction(policy: string | undefined, isAllowed: boolean): Finding {
  const fix = "Set maxmemory-policy to noeviction. On Upstash, turn off eviction";
  if (policy === undefined) return skipped("eviction", "Redis does not show its maxmemory-policy", fix);
  if (policy === "noeviction") return ok("eviction", "Redis never evicts keys");
  const message = `maxmemory-policy is ${policy}, so a full Redis may delete jobs`;
  return (isAllowed ? warning : failed)("eviction", message, fix);
}

function checkDurability(hasFile: string | undefined): Finding {
  const fix = "Set appendonly to yes, unless your provider stores each write in another way";
  if (hasFile === undefined) return skipped("durability", "Redis does not show how it stores its data", fix);
  if (hasFile === "1") return ok("durability", "Redis has an append-only file");
  return warning("durability", "Redis has no append-only file, so a crash loses the newest jobs", fix);
}

function checkMemory(usedBytes: number, maxBytes: number): Finding {
  if (Number.isNaN(usedBytes + maxBytes)) return skipped("capacity", "Redis does not show how full it is");
  if (maxBytes === 0) return ok("capacity", "Redis has no limit");
  const message = `Redis is ${Math.round((100 * usedBytes) / maxBytes)}% full`;
  if (usedBytes < NEARLY_FULL * maxBytes) return ok("capacity", message);
  return warning("capacity", message, "Raise maxmemory or your plan, or clear dead letters");
}
