import { startNats } from "../../support/nats_server.ts";
import { registerBroker } from "./register.ts";

registerBroker("nats", async (stack) => {
  const nats = stack.adopt(await startNats({ version: "newest" }), (one) => one.stop());
  return { EDDY_TEST_NATS: nats.tcpUrl };
});
