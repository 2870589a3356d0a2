/** With a URL that names one node and has no parameter, a cluster outlasts the loss of any node. */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { examine, problems } from "../../core/producer/doctor/examine.ts";
import { eventually } from "../../support/eventually.ts";
import { freePort } from "../../support/kept_server.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { startNats } from "../../support/nats_server.ts";
import { Operator } from "../../support/nats_tap.ts";
import { sized } from "../../support/sized.ts";
import { insist } from "./keys/apps.ts";

setDefaultTimeout(240_000);

const stack = new AsyncDisposableStack();
let cluster: NatsCluster;
let leafPort: number;
beforeAll(async () => {
  leafPort = await freePort();
  const config = [`leafnodes { host: "127.0.0.1", port: ${leafPort} }`];
  cluster = stack.adopt(await NatsCluster.start("newest", { config, domain: "hub" }), (one) => one.stop());
});
afterAll(() => stack.disposeAsync());

function appAt(own, broker, ...queues) {
  const jobs = createJobs({ broker, ...(queues.length > 0 && { queues }), grace: 0, log() {} });
  return own.adopt(jobs, () => jobs.close());
}

async function ask(url, subject, body?) {
  const operator = await Operator.connect(url);
  return operator.api(subject, body).finally(() => operator.close());
}

/** Returns the replicas of a queue's jobs, dead letters and state. */
function replicasOf(url, name, prefix = "EDDY") {
  const read = async (kind) => (await ask(url, `STREAM.INFO.${prefix}_${kind}_${name}`)).config?.num_replicas;
  return Promise.all(["JOBS", "DEAD", "STATE"].map(read));
}

async function durability(options) {
  const broker = new NatsBroker(options);
  const findings = await examine(broker, { maxMs: 0 }).finally(() => broker.close());
  return findings.find(({ check }) => check === "durability");
}

describe("new streams", () => {
  test("get three replicas, and so do their consumers", async () => {
    await using own = new AsyncDisposableStack();
    const work = queue("three").handle(() => {});
    const jobs = appAt(own, cluster.urls[1], work);
    await jobs.enqueue(work, 1, { id: "a" });
    await insist(() => jobs.drain());
    expect(await replicasOf(cluster.urls[0], "three")).toEqual([3, 3, 3]);
    const consumer = await ask(cluster.urls[0], "CONSUMER.INFO.EDDY_JOBS_three.eddy_normal");
    expect(consumer.cluster.replicas).toHaveLength(2);
  });

  test.each(["", 'server_name: ""'])("get three through a leaf node without JetStream (%#)", async (name) => {
    await using own = new AsyncDisposableStack();
    const config = `leafnodes { remotes: [{ url: "nats://127.0.0.1:${leafPort}" }] }
      default_js_domain: { "$G": "hub" }
      ${name}`;
    const leaf = own.adopt(await startNats({ version: "newest", jetStream: false, config }), (one) =>
      one.stop(),
    );
    await eventually(
      () => ask(leaf.url, "INFO").catch(() => undefined),
      (info) => info?.limits !== undefined,
    );
    await appAt(own, leaf.url).enqueue(queue(`leaf${name.length}`), 1, { id: "a" });
    expect(await replicasOf(cluster.urls[0], `leaf${name.length}`)).toEqual([3, 3, 3]);
  });

  test("get one on a lone server that has a cluster's name", async () => {
    await using own = new AsyncDisposableStack();
    const config = 'cluster { name: "lone" }';
    const { url } = own.adopt(await startNats({ version: "newest", config }), (one) => one.stop());
    await appAt(own, url).enqueue(queue("lone"), 1, { id: "a" });
    expect(await replicasOf(url, "lone")).toEqual([1, 1, 1]);
    expect(await durability({ url })).toMatchObject({ status: "ok" });
  });

  test("are refused by a cluster of two, unless the URL chooses", async () => {
    await using own = new AsyncDisposableStack();
    const [url] = own.adopt(await NatsCluster.start("newest", { size: 2 }), (one) => one.stop()).urls;
    await expect(appAt(own, url).enqueue(queue("two"), 1)).rejects.toThrow(
      /no suitable peers.*EDDY_JOBS_two needs 3 nodes.*add \?replicas=1 to the URL/,
    );
    expect(await replicasOf(url, "two")).toEqual([undefined, undefined, undefined]);
    await appAt(own, `${url}?replicas=1`).enqueue(queue("two"), 1, { id: "a" });
    expect(await replicasOf(url, "two")).toEqual([1, 1, 1]);
  });
});

test("a queue with one copy still runs, and the doctor fails until its command has run", async () => {
  await using own = new AsyncDisposableStack();
  const [url] = cluster.urls;
  const ran = [];
  const work = queue("old").handle(({ body }) => void ran.push(body));
  await appAt(own, `${url}?prefix=OLD&replicas=1`).enqueue(work, 1);
  await ask(url, "STREAM.DELETE.OLD_DEAD_old");
  const jobs = appAt(own, `${url}?prefix=OLD`, work);
  await jobs.enqueue(work, 2, { id: "a" });
  await insist(() => jobs.drain());
  expect(ran).toEqual([1, 2]);
  expect(await replicasOf(url, "old", "OLD")).toEqual([1, 1, 1]);

  expect(await durability({ url, prefix: "OLD", replicas: 1 })).toMatchObject({ status: "ok" });
  const finding = await durability({ url, prefix: "OLD" });
  expect(problems([finding])[0]).toStartWith("failed durability: Only one node of the cluster stores OLD_");
  const commands = [...finding.fix.matchAll(/nats stream edit (\w+) --replicas 3/g)];
  expect(commands).toHaveLength(3);
  for (const [, stream] of commands) {
    const { config } = await ask(url, `STREAM.INFO.${stream}`);
    await ask(url, `STREAM.UPDATE.${stream}`, { ...config, num_replicas: 3 });
    // The queue is usable between any two commands.
    const other = appAt(own, `${url}?prefix=OLD`);
    await insist(() => other.enqueue(work, stream, { id: stream }));
  }
  // A new replica looks offline until the stream's leader has heard from it.
  await eventually(
    () => durability({ url, prefix: "OLD" }),
    ({ status }) => status === "ok",
  );
  await eventually(
    () => ask(url, "CONSUMER.INFO.OLD_JOBS_old.eddy_normal"),
    (consumer) => consumer.cluster?.replicas?.length === 2,
  );
});

// The first node to go is the leader, which would be the only one with a single copy.
test.each(sized([0], [0, 1, 2]))(
  "replacing a node loses none of 1,000 jobs, and a waiting run goes on while it is away (%d)",
  async (turn) => {
    await using own = new AsyncDisposableStack();
    const [ran, steps] = [new Set(), []];
    const work = queue(`work${turn}`).handle(({ body }) => void ran.add(body), { concurrency: 16 });
    const order = queue(`order${turn}`).workflow(async (run) => {
      await run.step("pay", () => void steps.push("pay"));
      const signedBy = await run.waitFor("delivered", { timeout: "1h" });
      await run.step("thank", () => void steps.push(`thank ${signedBy}`));
    });
    const runs = appAt(own, cluster.urls[turn], order);
    const drainUntil = (jobs, read, wanted) =>
      eventually(
        () => insist(() => jobs.drain()).then(read),
        (count) => count >= wanted,
      );
    const all = Array.from({ length: 1_000 }, (_, body) => ({ body, ...(body % 2 && { id: `j${body}` }) }));
    await runs.enqueueMany(work, all);
    await runs.enqueue(order, 1, { id: "1" });
    await drainUntil(runs, () => steps.length, 1);

    const leader = await cluster.settled(`EDDY_JOBS_work${turn}`);
    const lost = cluster.nodes[(leader + turn) % 3];
    await lost.loseDisk();
    await insist(() => runs.signal(order, "1", "delivered", "Ada"));
    await drainUntil(runs, () => steps.length, 2);
    expect(steps).toEqual(["pay", "thank Ada"]);

    // A queue that is created meanwhile never makes do with one copy.
    const late = queue(`late${turn}`);
    await runs
      .enqueue(late, 1)
      .catch((error) => expect(error.message).toMatch(/\?replicas=1|no leader|respond/));

    await lost.restart();
    await cluster.settled(`EDDY_JOBS_work${turn}`);
    await drainUntil(appAt(own, lost.url, work), () => ran.size, 1_000);
    expect(ran).toEqual(new Set(all.keys()));
    await insist(() => runs.enqueue(late, 2, { id: "a" }));
    expect(await replicasOf(lost.url, late.name)).toEqual([3, 3, 3]);
  },
);

test("the doctor names a node that is offline", async () => {
  await using own = new AsyncDisposableStack();
  const cluster = own.adopt(await NatsCluster.start(), (one) => one.stop());
  const { nodes, urls } = cluster;
  await appAt(own, urls[0]).enqueue(queue("mails"), 1);
  // The next leaders have then never heard from that node.
  for (const stream of ["EDDY_JOBS_mails", "EDDY_DEAD_mails"]) {
    while ((await cluster.leaderOf(stream)) !== nodes[2]) {
      await cluster.settled(stream);
      await ask(urls[0], `STREAM.LEADER.STEPDOWN.${stream}`);
    }
  }
  await nodes[2].kill();
  const finding = await eventually(
    () => durability({ url: urls[0] }).catch(() => undefined),
    (one) => one?.status === "failed" && one.message.includes("offline"),
  );
  expect(problems([finding])[0]).toMatch(
    /A node of the cluster is offline: \S*2\. .*Start or replace that node/,
  );
});
