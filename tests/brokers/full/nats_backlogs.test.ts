// needs: nats
/** A backlog that has filled its stream runs to its end, wherever its worker is. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { Operator } from "../../support/nats_tap.ts";
import { sized } from "../../support/sized.ts";
import { Workerd } from "../../support/workerd.ts";
import { untilEmpty } from "../nats/keys/apps.ts";
import { backlog, fill, INPUTS } from "./nats_inputs.ts";
import { editStream, startOwnNats, WAYS } from "./nats_ways.ts";

const TIMEOUT_MS = 180_000;
const sorted = (numbers) => numbers.toSorted((a, b) => a - b);

function appAt(broker, more = {}) {
  const app = createJobs({ broker, log() {}, ...more });
  return { app, [Symbol.asyncDispose]: () => app.close() };
}

const inWorkerd = (objects) => async (broker, producer, count) => {
  const workerd = await Workerd.start({
    entry: join(import.meta.dir, "nats_worker.ts"),
    bindings: { EDDY_BROKER: broker },
    objects,
    flags: ["nodejs_compat"],
  });
  try {
    await eventually(
      async () => {
        await workerd.scheduled();
        return (await workerd.json("/")).length;
      },
      (length) => length >= count,
    );
    await untilEmpty(producer, "work");
    return await workerd.json("/");
  } finally {
    await workerd.stop();
  }
};

/** Each runs `count` jobs, and returns their numbers. */
const HOSTS = {
  async "two workers"(broker, producer, count) {
    const done = [];
    await using one = appAt(broker, { queues: [backlog("work", done)] });
    await using two = appAt(broker, { queues: [backlog("work", done)] });
    await Promise.all([one.app.start(), two.app.start()]);
    await eventually(
      () => done.length,
      (length) => length >= count,
    );
    await untilEmpty(producer, "work");
    return done;
  },
  "a cron": inWorkerd({}),
  "an object": inWorkerd({ EDDY_DRAINS: "EddyQueue" }),
};
const CASES = Object.keys(INPUTS).flatMap((input) => Object.keys(HOSTS).map((host) => [input, host]));

async function expectAllEnd(address, input, host) {
  const broker = `${address}&maxBytes=${INPUTS[input].maxBytes}`;
  await using producer = appAt(broker);
  const accepted = await fill(producer.app, "work", INPUTS[input]);
  expect(sorted(await HOSTS[host](broker, producer.app, accepted.length))).toEqual(accepted);
}

test.each(sized(CASES.slice(0, 3), CASES))(
  "%s end in %s",
  async (input, host) => {
    await using nats = await startOwnNats();
    await expectAllEnd(`${nats.server.url}?replicas=1`, input, host);
  },
  TIMEOUT_MS,
);

test(
  "an enlarged stream takes as many jobs as before, and twice as many once its size is doubled",
  async () => {
    await using nats = await startOwnNats();
    const input = INPUTS["due jobs"];
    const broker = `${nats.server.url}?maxBytes=${input.maxBytes}`;
    await using producer = appAt(broker);
    const { length } = await fill(producer.app, "work", input);
    await HOSTS["two workers"](broker, producer.app, length);
    expect((await fill(producer.app, "work", input)).length).toBeWithin(length - 1, length + 2);
    await editStream(nats.operator, "EDDY_JOBS_work", () => ({ max_bytes: 2 * input.maxBytes }));
    expect((await fill(producer.app, "work", input)).length).toBeWithin(length - 1, length + 3);
  },
  TIMEOUT_MS,
);

test(
  "a plain job's retry without any room runs as the next attempt",
  async () => {
    await using nats = await startOwnNats();
    const attempts = [];
    const work = queue("work").handle(
      ({ attempt }) => {
        if (attempts.push(attempt) === 1) throw new Error("The service is down");
      },
      { lease: "4s", backoff: { base: 100, max: 100 } },
    );
    await using worker = appAt(nats.server.url, { queues: [work] });
    await using producer = appAt(nats.server.url);
    await producer.app.enqueue(queue("work"), null);
    await editStream(nats.operator, "EDDY_JOBS_work", () => ({ max_msgs: 1 }));
    await worker.app.start();
    await untilEmpty(worker.app, "work");
    expect(attempts[1]).toBeGreaterThan(attempts[0]);
  },
  TIMEOUT_MS,
);

test(
  "keys and workflows empty their full queues if maxBytes is a hundredth of max_file_store",
  async () => {
    const maxBytes = sized(20_000, 100_000);
    await using nats = await startOwnNats({ maxFileStore: 100 * maxBytes });
    const done = new Set();
    const names = Array.from({ length: sized(2, 8) }, (_, at) => `work-${at}`);
    const queues = names.map((name, at) => {
      const note = ({ body }) => void done.add(`${name} ${body.n}`);
      return at % 2 === 0
        ? queue(name).handle(note)
        : queue(name).workflow((run) => run.step("only", () => note(run)));
    });
    await using worker = appAt(`${nats.server.url}?maxBytes=${maxBytes}`, { queues });
    const accepted = [];
    for (const name of names)
      for (const n of await fill(worker.app, name, { size: 2_000, options: { key: "customer" } }))
        accepted.push(`${name} ${n}`);
    await worker.app.start();
    for (const name of names) await untilEmpty(worker.app, name);
    expect(accepted.filter((job) => !done.has(job))).toEqual([]);
  },
  TIMEOUT_MS,
);

test.each(["server", "account"])(
  "clear makes room where jobs with keys have filled the %s",
  async (way) => {
    await using nats = await startOwnNats(WAYS[way].server);
    const done = [];
    const work = backlog("work", done);
    await using worker = appAt(nats.server.url, { queues: [work] });
    await fill(worker.app, "work", { size: 50_000, options: { key: "customer" } });
    await WAYS[way].fill(nats);
    await worker.app.clear(work, { state: "ready" });
    await worker.app.enqueue(work, { n: -1 }, { key: "customer" });
    await worker.app.start();
    await untilEmpty(worker.app, "work");
    expect(done).toEqual([-1]);
  },
  TIMEOUT_MS,
);

describe("a cluster", () => {
  let cluster: NatsCluster;
  let count = 0;
  beforeAll(async () => {
    cluster = await NatsCluster.start("newest", { canBeCut: false });
  }, TIMEOUT_MS);
  afterAll(() => cluster.stop());

  test.each(sized([["due jobs", "two workers"]], CASES))(
    "%s end in %s",
    (input, host) => expectAllEnd(`${cluster.urls[0]}?prefix=APP${count++}`, input, host),
    TIMEOUT_MS,
  );

  test(
    "errors keep naming the full stream, and other workers go on once it has room",
    async () => {
      const [broker, errors] = [cluster.urls[0], []];
      const operator = await Operator.connect(cluster.urls[0]);
      await using _ = { [Symbol.asyncDispose]: () => operator.close() };
      await using producer = appAt(broker);
      for (const n of [0, 1, 2]) await producer.app.enqueue(queue("work"), { n }, { delay: 1 });
      await editStream(operator, "EDDY_JOBS_work", ({ messages }) => ({ max_msgs: messages }));
      for (const round of [1, 2]) {
        const log = (...line) =>
          /EDDY_JOBS_work refused.*It is full/.test(JSON.stringify(line)) && errors.push(round);
        await using refused = appAt(broker, { queues: [backlog("work", [])], log });
        await refused.app.start();
        await eventually(
          () => errors.includes(round),
          (isNamed) => isNamed,
        );
      }
      await editStream(operator, "EDDY_JOBS_work", () => ({ max_msgs: 100 }));
      expect(sorted(await HOSTS["two workers"](broker, producer.app, 3))).toEqual([0, 1, 2]);
    },
    TIMEOUT_MS,
  );
});
