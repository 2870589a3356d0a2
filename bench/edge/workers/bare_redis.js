/**
 * A Worker with only `@upstash/redis` and a list. It has no leases and no retries.
 *
 * @module
 */
import { env } from "cloudflare:workers";
import { Redis } from "@upstash/redis";
import { BODY, routes } from "./routes.js";

const connect = () =>
  new Redis({
    url: env.UPSTASH_REDIS_REST_URL,
    token: env.UPSTASH_REDIS_REST_TOKEN,
    automaticDeserialization: false,
    enableAutoPipelining: false,
    responseEncoding: false,
  });

export default routes({
  async enqueue({ requests }) {
    const redis = connect();
    for (let sent = 1; sent < requests; sent++) await redis.llen(env.QUEUE);
    await redis.rpush(env.QUEUE, JSON.stringify(BODY));
  },
  fill: ({ jobs }) => connect().rpush(env.QUEUE, ...Array(jobs).fill(JSON.stringify(BODY))),
  async cron({ requests }) {
    const redis = connect();
    let ran = 0;
    for (let sent = 0; sent < requests; sent++)
      for (const text of (await redis.lpop(env.QUEUE, 16)) ?? []) if (JSON.parse(text)) ran += 1;
    return ran;
  },
});
