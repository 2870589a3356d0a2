/** The NATS adapter, against a real nats-server with a file store, through its WebSocket listener. */

import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { sized } from "../../support/sized.ts";
import { EXPECTED, natsHarness } from "../conformance/harnesses.ts";
import { natsEngine } from "../conformance/nats_engine.ts";
import { conformance } from "../conformance/run.ts";

// Without the index, 2.10 runs inside Deno and in workerd.
for (const version of sized(["2.10"], ["2.10", "newest"])) {
  const indexesAll = version === "2.10";
  conformance(
    natsHarness(async () => {
      const server = await startNats({ version });
      return natsEngine(
        (index) => new NatsBroker({ url: server.url, index: index || indexesAll }),
        () => server.stop(),
      );
    }),
    EXPECTED.nats,
    `nats-server ${version}${indexesAll ? ", with the index" : ""}`,
  );
}
