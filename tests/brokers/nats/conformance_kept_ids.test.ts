/** The cases for ids pass with `keepIds`. A release runs all other cases with it too. */
import { describe, test } from "bun:test";
import { cases, registerCases } from "../../../adapters/conformance/mod.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { sized } from "../../support/sized.ts";
import { natsHarness } from "../conformance/harnesses.ts";
import { NATS_LACKS, natsEngine } from "../conformance/nats_engine.ts";

const { lastingIds: _, ...lacks } = NATS_LACKS;
const others = cases
  .filter(({ needs }) => !needs?.includes("lastingIds") && !needs?.includes("keyedIds"))
  .map(({ name }) => name);
const leftOut = new Set(sized(others, []));

describe.each(sized(["newest"], ["2.10", "newest"]))("nats-server %s", (version) => {
  const harness = natsHarness(async () => {
    const server = await startNats({ version });
    return natsEngine(
      (index) => new NatsBroker({ url: server.url, index, keepIds: true }),
      () => server.stop(),
    );
  });
  registerCases(
    (name, run) => {
      if (!leftOut.has(name)) test(name, run);
    },
    { ...harness, lacks },
  );
});
