// needs: nats, history
/** A job with a record uses an attempt only for a delivery that has reached a worker, of whichever release. */
import { afterAll, describe, expect, test } from "bun:test";
import { take } from "../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { queue } from "../../runtimes/app/mod.ts";
import { appOn, insist, untilEmpty } from "../brokers/nats/keys/apps.ts";
import { LONG, natsForFile } from "../support/nats_fixture.ts";
import { until } from "../support/until.ts";
import { PREVIOUS_RELEASE, unpack } from "./stored/releases.ts";

const release = unpack(PREVIOUS_RELEASE);
afterAll(() => release[Symbol.dispose]());
const { NatsBroker: OlderBroker } = await import(`${release.root}/adapters/nats/mod.ts`);

const leaseMs = 1_000;

describe.each(["2.10", "newest"])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  /** Lets the server deliver the job to no worker. */
  async function lose(name) {
    const [{ name: consumer }] = (await nats.operator.api(`CONSUMER.LIST.EDDY_JOBS_${name}`)).consumers;
    await nats.operator.nc.request(`$JS.API.CONSUMER.MSG.NEXT.EDDY_JOBS_${name}.${consumer}`, "1", {
      timeout: 30_000,
      noMux: true,
    });
  }

  /** Claims like a worker that then dies. Returns the number of jobs. */
  async function claim(name, Broker) {
    const broker = new Broker({ url: nats.server.url });
    const opened = broker.queue(name, { ...LONG, leaseMs });
    await opened.open();
    return (await take(opened).finally(() => broker.close())).length;
  }

  const MISHAPS = {
    lost: lose,
    crash: (name) => until("the job comes", async () => (await claim(name, NatsBroker)) > 0),
    "released crash": (name) => until("the job comes", async () => (await claim(name, OlderBroker)) > 0),
  };

  test.each([
    [["lost"], 1, [1]],
    [["lost", "released crash"], 1, []],
    [["lost", "crash", "released crash"], 2, []],
    [["released crash", "lost", "crash", "lost"], 3, [3]],
  ])("after %j, a job with maxAttempts %d runs as attempt %j", async (mishaps, maxAttempts, expected) => {
    const [name, attempts] = [nats.name(), []];
    const handler = queue(name).handle((job) => void attempts.push(job.attempt), {
      maxAttempts,
      lease: leaseMs,
    });
    const app = appOn(nats.connect(), handler);
    await claim(name, NatsBroker);
    await insist(() => app.enqueue(handler, null, { id: "one", key: "key" }));
    for (const mishap of mishaps) await MISHAPS[mishap](name);
    await insist(() => app.start());
    const { failed } = await untilEmpty(app, name);
    await app.close();
    expect({ attempts, failed }).toEqual({ attempts: expected, failed: 1 - expected.length });
  });
});
