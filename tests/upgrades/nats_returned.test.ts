// needs: nats, history
/** A plain job that comes back gets a record if its queue has a state stream. Its attempts stay right. */
import { afterAll, describe, expect, test } from "bun:test";
import { take } from "../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";
import { editStream } from "../brokers/full/nats_ways.ts";
import { insist, untilEmpty } from "../brokers/nats/keys/apps.ts";
import { LONG, natsForFile } from "../support/nats_fixture.ts";
import { sized } from "../support/sized.ts";
import { until } from "../support/until.ts";
import { PREVIOUS_RELEASE, unpack } from "./stored/releases.ts";

const release = unpack(PREVIOUS_RELEASE);
afterAll(() => release[Symbol.dispose]());
const RELEASES = {
  today: { createJobs, queue, NatsBroker },
  released: {
    ...(await import(`${release.root}/runtimes/app/mod.ts`)),
    ...(await import(`${release.root}/adapters/nats/mod.ts`)),
  },
};

const leaseMs = 1_000;

describe.each(sized(["newest"], ["2.10", "newest"]))("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  /** Claims like a worker of this release, until `isOver` holds for a claim's outcome. Then it dies. */
  async function claim(name, { NatsBroker }, isOver, beforeDeath) {
    const broker = new NatsBroker({ url: nats.server.url });
    const opened = broker.queue(name, { ...LONG, leaseMs });
    await opened.open();
    await until("the job comes", async () => isOver(await take(opened).catch((error) => error)));
    await beforeDeath?.();
    await broker.close();
  }

  const makeRoom = (name) => editStream(nats.operator, `EDDY_STATE_${name}`, () => ({ max_msgs: -1 }));
  async function refuse(name, beforeDeath) {
    await editStream(nats.operator, `EDDY_STATE_${name}`, ({ messages }) => ({ max_msgs: messages }));
    await claim(name, RELEASES.today, (outcome) => /is full/.test(outcome.message), beforeDeath);
  }

  const isJob = (outcome) => outcome.length > 0;
  const MISHAPS = {
    crash: (name) => claim(name, RELEASES.today, isJob),
    "released crash": (name) => claim(name, RELEASES.released, isJob),
    "no room": (name) => refuse(name).then(() => makeRoom(name)),
    // The refused worker keeps trying to release the job, for half a lease.
    "room at once": (name) => refuse(name, () => makeRoom(name).then(() => Bun.sleep(leaseMs / 2))),
  };

  // Each job fails once more, and then succeeds.
  test.each([
    [["crash", "no room", "no room"], "today", 3, [2, 3]],
    [["crash", "no room", "room at once"], "today", 3, [2, 3]],
    [["crash", "no room", "crash"], "today", 4, [3, 4]],
    [["crash", "crash", "crash"], "today", 3, []],
    [["crash", "crash"], "released", 4, [3, 4]],
    [["released crash", "crash", "released crash"], "today", 3, []],
    [["released crash", "crash", "crash"], "released", 3, []],
  ])(
    "after %j, a %s worker with maxAttempts %d runs attempts %j",
    async (mishaps, last, maxAttempts, expected) => {
      const [name, attempts] = [nats.name(), []];
      const { createJobs, queue, NatsBroker } = RELEASES[last];
      const mails = queue(name).handle(
        ({ attempt }) => {
          if (attempts.push(attempt) === 1) throw new Error("The service is down");
        },
        { maxAttempts, lease: leaseMs, backoff: { base: 10, max: 10 } },
      );
      const broker = new NatsBroker({ url: nats.server.url });
      const app = createJobs({ broker: () => broker, queues: [mails], grace: 0, log() {} });
      await insist(() => app.drain());
      // A reminder creates the state stream.
      await insist(() => app.enqueue(mails, null, { id: "reminder", delay: "1h" }));
      await insist(() => app.cancel(mails, "reminder"));
      await insist(() => app.enqueue(mails, null));
      for (const mishap of mishaps) await MISHAPS[mishap](name);
      await insist(() => app.start());
      const { failed } = await untilEmpty(app, name);
      await app.close();
      await broker.close();
      expect({ attempts, failed }).toEqual({ attempts: expected, failed: expected.length > 0 ? 0 : 1 });
    },
  );
});
