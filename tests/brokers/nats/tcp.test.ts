/** `nats://`: its addresses, its failures, and the order in which a cluster's nodes are dialled. */
import { afterAll, expect, test } from "bun:test";
import { NatsLink } from "../../../adapters/nats/connection/link.ts";
import { tcpTarget } from "../../../adapters/nats/connection/tcp.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { resolveNatsOptions } from "../../../adapters/nats/options.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { chooseBroker, describeBroker } from "../../../runtimes/brokers/spec.ts";
import { problems, runDoctor } from "../../core/producer/doctor/examine.ts";
import { freePort } from "../../support/kept_server.ts";
import { startNats } from "../../support/nats_server.ts";
import { Operator } from "../../support/nats_tap.ts";
import { TcpLink } from "../../support/tcp_link.ts";
import { until } from "../../support/until.ts";

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const stopped = (server) => stack.adopt(server, (one) => one.stop(true));
const closed = (client) => stack.adopt(client, (one) => one.close());
const nats = stopped(await startNats());

test("a list of addresses takes Eddy's parameters", () => {
  const spec = chooseBroker("NATS://a/, tls://[::1]:5?replicas=3", {});
  expect(spec).toMatchObject({ urls: ["nats://a", "tls://[::1]:5"], replicas: 3 });
  expect(describeBroker(spec)).toBe("nats://a,tls://[::1]:5");
});

test.each([
  ["nats://a", { host: "a", port: 4222, needsTls: false, servername: "a" }],
  ["tls://[::1]:80", { host: "::1", port: 80, needsTls: true, servername: undefined }],
  ["tls://10.0.0.2", { host: "10.0.0.2", port: 4222, needsTls: true, servername: "a" }],
  ["tls://b:5", { host: "b", port: 5, needsTls: true, servername: "b" }],
])("the port and the certificate's name for %s", (url, target) => {
  expect(tcpTarget(url, ["tls://[::1]:80", "nats://a"])).toEqual(target);
});

test("a worker runs the jobs of a WebSocket's producer and of a source, also after a restart", async () => {
  const operator = await Operator.connect(nats.url);
  await operator.api("STREAM.CREATE.ORDERS", { name: "ORDERS", subjects: ["orders"] });
  const config = { durable_name: "eddy", ack_policy: "explicit" };
  await operator.api("CONSUMER.DURABLE.CREATE.ORDERS.eddy", { stream_name: "ORDERS", config });
  await operator.close();
  const ran = [];
  const orders = queue("orders").handle((job) => void ran.push(job.body));
  const sources = { orders: { stream: "ORDERS", consumer: "eddy" } };
  const jobs = closed(
    createJobs({ queues: [orders], broker: () => new NatsBroker({ url: nats.tcpUrl, sources }) }),
  );
  await closed(createJobs({ broker: nats.url })).enqueue(orders, 1);
  await jobs.drain();
  await nats.reconfigure("");
  await (await sessionOf(linkTo(nats.tcpUrl))).call("publish", 30_000, [{ subject: "orders", payload: "2" }]);
  await jobs.drain();
  expect(ran).toEqual([1, 2]);
});

test("the doctor examines the broker", async () => {
  const { code, findings } = await runDoctor([], { EDDY_BROKER: nats.tcpUrl });
  expect(problems(findings.filter(({ status }) => status === "failed"))).toEqual([]);
  expect([code, findings.length > 5]).toEqual([0, true]);
});

function linkTo(url: string, more = {}): NatsLink {
  // Creating a broker chooses the library.
  closed(new NatsBroker({ url }));
  return closed(new NatsLink(resolveNatsOptions({ url, connectTimeoutMs: 30_000, ...more })));
}

const sessionOf = (link) => link.session("connect", 30_000);

async function failureOf(link: NatsLink, kind: string): Promise<string> {
  let error: Error;
  await until(`an attempt has failed as ${kind}`, async () => {
    error = await link.session("connect", 50).catch((thrown) => thrown);
    return error.cause?.kind === kind;
  });
  return error.message;
}

test("the port of something else is reported", async () => {
  const serve = (open) =>
    `nats://127.0.0.1:${stopped(Bun.listen({ hostname: "127.0.0.1", port: 0, socket: { open, data() {} } })).port}`;
  expect(await failureOf(linkTo(serve((socket) => socket.write("220 mail\r\n"))), "notNats")).toContain(
    "client port",
  );
  expect(await failureOf(linkTo(serve((socket) => socket.end())), "lost")).toContain("without a response");
  const toWebSocket = linkTo(`nats://127.0.0.1:${nats.webSocketPort}`, { connectTimeoutMs: 300 });
  expect(await failureOf(toWebSocket, "timeout")).toContain("no nats-server responded within 300 ms");
});

test.each([
  ["server", "max_connections: 1"],
  ["account", "accounts { A { limits { max_connections: 1 }, users: [{ user: a }] } }\nno_auth_user: a"],
])("the %s's limit of connections is named", async (whose, config) => {
  const { tcpUrl } = stopped(await startNats({ config }));
  await sessionOf(linkTo(tcpUrl));
  expect(await failureOf(linkTo(tcpUrl), "connectionLimit")).toContain(`is reached for the ${whose}`);
});

/** Starts two nodes. Returns when the first reports both. */
async function twoNodes(linesOfFirst = "") {
  const [one, two] = [await freePort(), await freePort()];
  const node = async (name, cluster, lines = "") =>
    stopped(
      await startNats({
        name,
        version: "newest",
        jetStream: false,
        config: `cluster { name: c, host: "127.0.0.1", ${cluster} }\n${lines}`,
      }),
    );
  const first = await node("a", `port: ${one}`, linesOfFirst);
  const second = await node("b", `port: ${two}, routes: ["nats-route://127.0.0.1:${one}"]`);
  const session = await sessionOf(linkTo(first.tcpUrl));
  await until("the nodes know each other", () => session.clusterUrls.size === 2);
  return [first, second];
}

test.each([
  ["nats", "port"],
  ["ws", "webSocketPort"],
])("%s:// dials its load balancer first, and a node only if that fails", async (scheme, port) => {
  const nodes = await twoNodes();
  const balancer = stopped(await TcpLink.start(() => nodes[0][port]));
  const url = `${scheme}://127.0.0.1:${balancer.port}`;
  const link = linkTo(url);
  for (const dials of [2, 3]) {
    const { down } = await sessionOf(link);
    balancer.cut();
    balancer.mend();
    await down;
    expect([(await sessionOf(link)).url, link.dials]).toEqual([url, dials]);
  }
  const { down } = await sessionOf(link);
  balancer.cut();
  await down;
  expect(nodes.map((node) => `${scheme}://127.0.0.1:${node[port]}`)).toContain((await sessionOf(link)).url);
});

test("a client leaves its own node if that finds no leader", async () => {
  const [first, second] = await twoNodes();
  const link = linkTo(first.tcpUrl);
  const session = await sessionOf(link);
  session.foundNoLeader(60_000);
  await session.down;
  expect((await sessionOf(link)).url).toBe(second.tcpUrl);
});

test("a node's refusal of the login is reported, although it names other nodes", async () => {
  const [first] = await twoNodes("authorization { users: [{ user: a }] }\nno_auth_user: a");
  const link = linkTo(first.tcpUrl, { user: "b", password: "wrong" });
  await expect(sessionOf(link)).rejects.toThrow(`${first.tcpUrl} refused the credentials`);
});
