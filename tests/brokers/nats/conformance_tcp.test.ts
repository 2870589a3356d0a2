// needs: nats, release
/** The NATS adapter over TCP, on Bun. CI runs a sample inside Node: `tests/hosts/inside/nats_tcp.test.ts`. */
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { EXPECTED, natsHarness } from "../conformance/harnesses.ts";
import { natsEngine } from "../conformance/nats_engine.ts";
import { conformance } from "../conformance/run.ts";

conformance(
  natsHarness(async () => {
    const server = await startNats();
    return natsEngine(
      (index) => new NatsBroker({ url: server.tcpUrl, index }),
      () => server.stop(),
    );
  }),
  EXPECTED.nats,
  "TCP",
);
