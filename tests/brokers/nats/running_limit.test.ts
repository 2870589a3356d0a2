/** Deploys that change `limits.running` while a job runs. */
import { expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { meteredApp } from "./metered_app.ts";

const nats = natsForFile();
const LEASE_MS = 9_000;

test("a long job keeps its place while the limit is removed and then restored", async () => {
  const work = queue(nats.name());
  const [started, mayEnd] = [Promise.withResolvers(), Promise.withResolvers()];
  const ran = [];
  const handler = (job) => {
    ran.push(job.body);
    started.resolve();
    return job.body === "long" && mayEnd.promise;
  };
  const deploy = (limits) => meteredApp(nats, [work.handle(handler, { lease: LEASE_MS, limits })]).jobs;
  const first = deploy({ running: 1 });
  await first.enqueue(work, "long");
  const draining = first.drain({ budget: { maxJobs: 1, maxTime: "10m" } });
  await started.promise;
  await deploy(undefined).drain();
  // A place that nobody renews has expired after this.
  await Bun.sleep(LEASE_MS * 1.5);
  const restored = deploy({ running: 1 });
  await restored.enqueue(work, "next");
  await restored.drain({ budget: { maxWait: 0 } });
  const ranBeside = [...ran];
  mayEnd.resolve();
  await draining;
  await restored.drain();
  expect([ranBeside, ran]).toEqual([["long"], ["long", "next"]]);
}, 120_000);
