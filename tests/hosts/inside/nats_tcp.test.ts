import { startNats } from "../../support/nats_server.ts";
import { registerBroker } from "./register.ts";

registerBroker(
  "nats",
  async (stack) => {
    const nats = stack.adopt(await startNats({ version: "newest" }), (one) => one.stop());
    return { EDDY_TEST_NATS: nats.tcpUrl };
  },
  "node",
  // Only the socket differs from the other runs, so a small sample does.
  16,
);
