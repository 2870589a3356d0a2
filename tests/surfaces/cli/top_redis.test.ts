/** Tests `top` with a server that goes away. */
import { expect, test } from "bun:test";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { eddy, startEddy } from "./process.ts";

const SOON = ["--every", "50ms"];

test("it goes on while the broker is away, and says so", async () => {
  const redis = await startRedisOverHttp({ persist: true }, { token: "hush" });
  try {
    const env = { EDDY_BROKER: redis.gateway.url, EDDY_BROKER_TOKEN: "hush" };
    await eddy(["enqueue", "emails", "1"], { env });
    await using top = startEddy(["top", ...SOON], { env });
    await using json = startEddy(["top", ...SOON, "--json"], { env });
    await Promise.all([top.outputs(/\nemails +1 /), json.outputs(/"ready":1/)]);
    await redis.server.kill();
    await top.outputs(/\nTrying again\. .+\nqueue .+\nemails +1 /);
    await json.outputs(/"error":"Trying again\. .+","queues":\[\]}\n/);
    await redis.server.restart();
    await top.outputs(/\nTrying again\. (.*\n)+.+Z {2}1 queue {2}.+\nqueue .+\nemails +1 /);
    expect(top.out + top.err + json.out).not.toContain("hush");
  } finally {
    await redis.stop();
  }
});
