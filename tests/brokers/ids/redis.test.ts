import { test } from "bun:test";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { expectRoundTrip } from "./round_trip.ts";

test("ids come back unchanged from Redis", async () => {
  const server = await startRedisOverHttp();
  await expectRoundTrip(server.connect()).finally(() => server.stop());
});
