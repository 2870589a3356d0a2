import { startNats } from "../../support/nats_server.ts";
import { registerBroker } from "./register.ts";

registerBroker(
  "nats",
  async (stack) => {
    // The oldest supported version. Most other tests have a newer one.
    const nats = stack.adopt(await startNats(), (one) => one.stop());
    return { EDDY_TEST_NATS: nats.url };
  },
  "deno",
  // Only this run has the default options, without the index, so it has a larger sample.
  2,
);
