// needs: redis
/** The variables that hold the token of Redis over HTTP. */
import { afterAll, describe, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { scratchJobs } from "./scratch.ts";

const redis = await startRedisOverHttp({ persist: true });
afterAll(() => redis.stop());
const { create } = scratchJobs();
const { url, token } = redis.gateway;

describe.each(
  [
    ["EDDY_BROKER_TOKEN", { EDDY_BROKER: url }],
    ["UPSTASH_REDIS_REST_TOKEN", { UPSTASH_REDIS_REST_URL: url }],
    ["EDDY_BROKER_TOKEN", { UPSTASH_REDIS_REST_URL: url }],
    ["UPSTASH_REDIS_REST_TOKEN", { EDDY_BROKER: url, UPSTASH_REDIS_REST_URL: url }],
    ["KV_REST_API_TOKEN", { KV_REST_API_URL: url, VERCEL_REGION: "fra1" }],
  ].map(([variable, others]) => [variable, Object.keys(others).join(" and "), others]),
)("%s with %s", (variable, _, others) => {
  async function enqueueWith(value) {
    Object.assign(process.env, { EDDY_BROKER: "", ...others, [variable]: value });
    return await create().enqueue(queue("mails"), 1);
  }

  test("may end with a line break", async () => {
    expect((await enqueueWith(`${token}\r\n`)).id).toBeString();
  });

  test.each([
    ["the server refuses it", "hush", `refuses the token; correct ${variable}`],
    ["it cannot be sent", "hush hush", `Invalid ${variable}: expected a token without spaces`],
  ])("is named if %s", async (_, value, text) => {
    const { message } = await enqueueWith(value).catch((error) => error);
    expect(message).toContain(text);
    expect(message).not.toContain("hush");
  });
});
