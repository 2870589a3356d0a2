import { expect, test } from "bun:test";
import { job, put } from "../../../../adapters/conformance/steps.ts";
import { createJobs, queue } from "../../../../runtimes/app/mod.ts";
import { freePort } from "../../../support/kept_server.ts";
import { startNatsAccount } from "../../../support/nats_account.ts";
import { startNats } from "../../../support/nats_server.ts";
import { expectHealthyWorker } from "./deployed.ts";
import {
  checksWith,
  examine,
  expectNoTraces,
  expectProblems,
  leaveScratchBehind,
  queueWithJobs,
  runDoctor,
} from "./examine.ts";

test("a hosted account passes, and no stream is left", async () => {
  await using nats = await startNatsAccount();
  await leaveScratchBehind(nats.connect());
  const { code, findings } = await runDoctor(["--broker", nats.url]);
  expectProblems(findings);
  expect([code, checksWith("skipped", findings), await nats.streams()]).toEqual([0, ["wake-ups"], []]);
});

test("no stream is left after a stop or a lost reply", async () => {
  await using nats = await startNatsAccount();
  await expectNoTraces(nats.connect(), nats.streams, ["delays", "rates", "workflows"]);
});

test("a Worker passes on the free plan, with a burst of more than 100 requests", async () => {
  await using nats = await startNatsAccount({ config: "" });
  const findings = await expectHealthyWorker(
    `${import.meta.dir}/../../../../examples/workers_nats/worker.ts`,
    1,
    { bindings: { EDDY_BROKER: nats.url }, flags: ["nodejs_compat"] },
    ["wake-ups"],
  );
  expect(findings.find(({ check }) => check === "burst")?.message).toStartWith("120 ");
  expect((await nats.streams()).filter(({ config }) => config.name.includes("doctor"))).toEqual([]);
});

test("an app's connection keeps no subscription for a scratch queue", async () => {
  const port = await freePort();
  await using nats = await startNatsAccount({ config: `http: 127.0.0.1:${port}` });
  expectProblems(await examine(nats.connect()));
  const subscriptions = async () => (await fetch(`http://127.0.0.1:${port}/connz?subs=1`)).text();
  expect(await subscriptions()).toContain("_INBOX");
  expect(await subscriptions()).not.toContain("eddy-doctor");
});

test("the state streams of scratch queues are counted and deleted", async () => {
  await using nats = await startNatsAccount();
  await leaveScratchBehind(nats.connect({ index: true }));
  expect(await nats.streams()).toHaveLength(3);
  const { findings } = await runDoctor(["--broker", `${nats.url}?index=true`]);
  expectProblems(findings, /^warning stream-limit: .*3 of 4.*a third/);
  expect(await nats.streams()).toEqual([]);
});

test("a state stream that has one byte left", async () => {
  await using nats = await startNatsAccount({ config: "" });
  await queueWithJobs(nats.connect({ index: true }), "emails");
  const stream = (await nats.streams()).find(({ config }) => config.name === "EDDY_STATE_emails");
  await nats.edit("EDDY_STATE_emails", { max_bytes: stream!.state.bytes + 1 });
  expectProblems(
    await examine(nats.connect()),
    /^warning capacity: .*full: EDDY_STATE_emails\./,
    /^warning backlog: Queue emails: The NATS stream EDDY_STATE_emails is full/,
  );
});

test("a store that refuses producers", async () => {
  await using stack = new AsyncDisposableStack();
  const { url } = stack.adopt(await startNats({ maxFileStore: 2_000_000 }), (one) => one.stop());
  const jobs = stack.adopt(createJobs({ broker: url, log() {} }), (one) => one.close());
  const fill = async () => {
    for (;;) await jobs.enqueue(queue("mails"), "x".repeat(20_000));
  };
  await expect(fill()).rejects.toThrow("the remaining room is for workers");
  const { findings } = await runDoctor(["--broker", url]);
  expect(checksWith("warning", findings)).toContain("capacity");
});

test("an account without a free stream", async () => {
  await using nats = await startNatsAccount();
  const broker = nats.connect({ maxBytes: 100_000 });
  for (const name of ["one", "two"]) await queueWithJobs(broker, name);
  expectProblems(
    await examine(broker),
    /^warning stream-limit: .*4 of 4/,
    /^failed round-trip: .*max_streams/,
  );
});

test("if only one of the scratch queue's streams fits, it is deleted too", async () => {
  await using nats = await startNatsAccount();
  expectProblems(await examine(nats.connect({ maxBytes: 30_000_000 })), /Lower the option maxBytes/);
  expect(await nats.streams()).toEqual([]);
});

test("a user's stream that is nearly full, and expires jobs", async () => {
  await using nats = await startNatsAccount();
  const queue = await queueWithJobs(nats.connect({ maxBytes: 10_000 }), "emails");
  await put(queue, job("large", { body: "x".repeat(8_000) }));
  await nats.edit("EDDY_JOBS_emails", { max_age: 3_600e9 });
  const states = async () => (await nats.streams()).map(({ state }) => state);
  const before = await states();
  expectProblems(
    await examine(nats.connect()),
    /^warning capacity: .*EDDY_JOBS_emails.*--max-bytes/,
    // The account has no room for the scratch queue's third stream.
    /^failed repeats: .*max_streams.*EDDY_STATE_eddy-doctor/,
    /^warning keys: .*refused.*max_streams/,
    /^warning order: .*refused.*max_streams/,
    /^warning unique: .*refused.*max_streams/,
    /^warning rates: .*refused.*max_streams/,
    /^warning workflows: .*refused.*max_streams/,
    /^failed backlog: .*Set max_age to 0/,
  );
  expect(await states()).toEqual(before);
});
