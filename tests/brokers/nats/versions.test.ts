/** Eddy refuses the servers that are known to lose jobs, and a domain that it would ignore. */
import { expect, test } from "bun:test";
import { versionRefusal } from "../../../adapters/nats/connection/server_version.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { freePort } from "../../support/kept_server.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { startNats } from "../../support/nats_server.ts";

const mails = queue("mails").handle(() => {});

test.each([
  ["2.9.25", false, "2.10.27"],
  ["2.10.7", false, "2.10.27"],
  ["2.10.26", false, "2.10.27"],
  ["2.10.27", false, undefined],
  ["2.10.29", false, undefined],
  ["2.11.0", false, "2.11.2"],
  ["2.11.1", false, "2.11.2"],
  ["2.11.2", false, undefined],
  ["2.11.10", false, undefined],
  ["3.0.0", false, undefined],
  ["2.10.29", true, "2.12"],
  ["2.11.10", true, "2.12"],
  ["2.12.0", true, undefined],
  ["2.16.0-dev", true, undefined],
])("nats-server %s, in a cluster: %s, must be updated to %s", (version, isClustered, oldest) => {
  const refusal = versionRefusal("ws://nats", { version, ...(isClustered && { cluster: "east" }) });
  expect(refusal?.message.match(/ to ([\d.]+) or later$/)?.[1]).toBe(oldest);
});

test("an old server is refused by producers, drains and workers", async () => {
  await using stack = new AsyncDisposableStack();
  const nats = stack.adopt(await startNats({ version: "2.9" }), (one) => one.stop());
  const jobs = stack.adopt(createJobs({ queues: [mails], broker: nats.url }), (one) => one.close());
  const refusal = /runs nats-server 2\.9\.\d+, which can lose jobs\. Update it to 2\.10\.27 or later/;
  await expect(jobs.enqueue(mails, "hello")).rejects.toThrow(refusal);
  await expect(jobs.drain()).rejects.toThrow(refusal);
  await expect(jobs.start()).rejects.toThrow(refusal);
});

test("a cluster of the version that a single server may have is refused", async () => {
  await using stack = new AsyncDisposableStack();
  const cluster = stack.adopt(await NatsCluster.start("2.10"), (one) => one.stop());
  const broker = cluster.nodes[0].url;
  const jobs = stack.adopt(createJobs({ queues: [mails], broker }), (one) => one.close());
  await expect(jobs.enqueue(mails, "hello")).rejects.toThrow(
    /which can lose jobs in a cluster\. Update all nodes to 2\.12 or later/,
  );
});

test("a leaf node with a name counts as a single server", async () => {
  await using stack = new AsyncDisposableStack();
  const port = await freePort();
  const hub = `leafnodes { host: "127.0.0.1", port: ${port} }`;
  stack.adopt(await startNats({ name: "hub", jetStream: false, config: hub }), (one) => one.stop());
  const config = `leafnodes { remotes: [{ url: "nats://127.0.0.1:${port}" }] }`;
  const leaf = stack.adopt(await startNats({ name: "leaf", config }), (one) => one.stop());
  const jobs = stack.adopt(createJobs({ queues: [mails], broker: leaf.url }), (one) => one.close());
  await jobs.enqueue(mails, "hello", { id: "a" });
  expect(await jobs.find(mails, "a")).toMatchObject({ state: "ready" });
});

test.each(["ws", "nats"])("?domain= is refused over %s", async (scheme) => {
  const url = `${scheme}://127.0.0.1:1?domain=hub`;
  const enqueue = async () => createJobs({ queues: [mails], broker: url }).enqueue(mails, "hello");
  await expect(enqueue()).rejects.toThrow(/\?domain= is not supported.*default_js_domain/s);
});

test("?domain= is refused in code too", () => {
  expect(() => new NatsBroker({ url: "ws://127.0.0.1:1?domain=hub" })).toThrow(
    /without \?domain=.*default_js_domain/s,
  );
});
