import { test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { expectRoundTrip } from "./round_trip.ts";

test("ids come back unchanged from NATS", async () => {
  const server = await startNats();
  await expectRoundTrip(new NatsBroker({ url: server.url })).finally(() => server.stop());
});
