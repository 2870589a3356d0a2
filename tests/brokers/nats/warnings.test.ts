/** The warning about a cluster whose version loses jobs, and the text of a request that has no time left. */
import { expect, test } from "bun:test";
import { NatsLink } from "../../../adapters/nats/connection/link.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { resolveNatsOptions } from "../../../adapters/nats/options.ts";
import { bunPlatform, chooseBroker, openBroker } from "../../../runtimes/bun/mod.ts";
import { defineWorker, drain, queue, startWorker } from "../../../src/mod.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { startNats } from "../../support/nats_server.ts";

const platform = bunPlatform();
const definition = defineWorker({ queues: ["a", "b"].map((name) => queue(name).handle(() => {})) });

/** Returns the warnings of a drain and of a worker, each with a broker of its own. */
async function warningsAt(url: string): Promise<{ drain: string[]; worker: string[] }> {
  const warnings = { drain: [] as string[], worker: [] as string[] };
  for (const kind of ["drain", "worker"] as const) {
    const broker = await openBroker(chooseBroker(url, {}), platform, (text) => warnings[kind].push(text));
    const deps = { broker, platform, log: () => {} };
    if (kind === "drain") await drain(definition, deps);
    else await (await startWorker(definition, deps)).stop();
    await broker.close();
  }
  return warnings;
}

const OLD =
  /^This NATS cluster runs nats-server 2\.9\.\d+, which can lose jobs.* Update all nodes to 2\.10\.14/;

test.concurrent.each([
  ["2.9", "one warning", [expect.stringMatching(OLD)]],
  ["2.10", "none", []],
] as const)(
  "on a cluster of %s, drains and workers get %s",
  async (version, _, wanted) => {
    const cluster = await NatsCluster.start(version);
    try {
      expect(await warningsAt(cluster.urls[0] as string)).toEqual({
        drain: [...wanted],
        worker: [...wanted],
      });
    } finally {
      await cluster.stop();
    }
  },
  120_000,
);

test("a single server of 2.9 gets no warning", async () => {
  const server = await startNats({ version: "2.9" });
  try {
    expect(await warningsAt(server.url)).toEqual({ drain: [], worker: [] });
  } finally {
    await server.stop();
  }
});

test("onWarning has to be a function", () => {
  expect(() => new NatsBroker({ url: "ws://127.0.0.1:1", onWarning: "log" as never })).toThrow("onWarning");
});

test("a request whose time was used up names no negative time", async () => {
  const server = await startNats();
  // The constructor hands the adapter its library.
  await new NatsBroker({ url: server.url }).close();
  const link = new NatsLink(resolveNatsOptions({ url: server.url }));
  try {
    const session = await link.session("claim", 30_000);
    await server.freeze();
    const asking = session.call("claim", -7, [{ subject: "$JS.API.INFO", payload: "" }]);
    await expect(asking).rejects.toThrow(`Cannot claim: ${server.url} did not respond in time`);
  } finally {
    await server.stop();
    await link.close();
  }
});
