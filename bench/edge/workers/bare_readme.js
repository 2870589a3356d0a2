/**
 * The route of the README's file, with only Hono, valibot and `@upstash/redis`.
 *
 * @module
 */
import { env } from "cloudflare:workers";
import { Redis } from "@upstash/redis";
import { Hono } from "hono";
import * as v from "valibot";

const Email = v.object({ to: v.pipe(v.string(), v.email()), subject: v.string() });

const app = new Hono();
app.post("/emails", async (c) => {
  const email = v.safeParse(Email, await c.req.json().catch(() => null));
  if (!email.success) return c.json({ error: v.summarize(email.issues) }, 400);
  const redis = new Redis({ url: env.UPSTASH_REDIS_REST_URL, token: env.UPSTASH_REDIS_REST_TOKEN });
  return c.json(await redis.rpush("emails", email.output), 202);
});

export default {
  fetch: (request) => (request.url.endsWith("/done") ? Response.json(null) : app.fetch(request)),
};
