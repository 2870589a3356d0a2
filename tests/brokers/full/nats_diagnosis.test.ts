// needs: nats
/** The dashboard and the doctor name what is full, also in a process that has no worker. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { problems, runDoctor } from "../../core/producer/doctor/examine.ts";
import { eventually } from "../../support/eventually.ts";
import { sized } from "../../support/sized.ts";
import { diagnosesOf } from "./cell.ts";
import { startOwnNats, WAYS } from "./nats_ways.ts";

const work = queue("work").handle(() => {});
const denying = (subject) => ({
  config: `no_auth_user: app
    accounts { APP {
      users: [{ user: app, password: app, permissions: { publish: { deny: "${subject}" } } }]
      jetstream { max_file: 1000000 }
    } }`,
});

/** Returns an app with one job that runs elsewhere, and one that waits. */
async function busyApp(nats) {
  const app = createJobs({ broker: () => nats.connect(), queues: [work], log() {} });
  await app.enqueueMany(work, [{ body: 1 }, { body: 2 }]);
  const other = await nats.open("work", {}, { leaseMs: 600_000 });
  await other.claim({ leaseId: "other", max: 1, waitMs: 5_000 });
  return { app, [Symbol.asyncDispose]: () => app.close() };
}

const CASES = [
  ["server", "newest", "max_file_store"],
  ["account", "2.10", "max_file ", denying("$JS.API.INFO")],
  ["dead letters, max_bytes", "newest", "nats stream edit EDDY_DEAD_work --max-bytes"],
  ["jobs, max_msgs", "newest", "nats stream edit EDDY_JOBS_work --max-msgs"],
  ["account", "newest", "max_file "],
  ["server", "2.10", "max_file_store"],
].map(([label, version, fix, server = WAYS[label].server]) => ({ label, version, fix, server }));

test.concurrent.each(sized(CASES.slice(0, 2), CASES))(
  "$label on $version",
  async ({ label, version, fix, server }) => {
    const { fill, cause } = WAYS[label];
    await using nats = await startOwnNats({ ...server, version });
    await using busy = await busyApp(nats);
    const makeRoom = await fill(nats);
    const shown = await eventually(
      () => diagnosesOf(busy.app),
      ({ length }) => length > 0,
    );
    expect(shown).toMatchObject([
      { cause: "full", message: expect.stringMatching(cause), fix: expect.stringContaining(fix) },
    ]);
    const health = await busy.app.dashboard({ authorize: () => true })(
      new Request("http://localhost/health"),
    );
    expect(health.status).toBe(200);
    const { findings } = await runDoctor(["--broker", nats.server.url]);
    expect(problems(findings).find((line) => cause.test(line))).toContain(fix);
    await makeRoom();
    expect(await diagnosesOf(busy.app)).toEqual([]);
  },
  120_000,
);

test.concurrent("a quiet queue with room raises no alarm, and its probe leaves no message", async () => {
  await using nats = await startOwnNats(denying("$JS.API.INFO"));
  await using busy = await busyApp(nats);
  const state = await eventually(
    async () => {
      expect(await diagnosesOf(busy.app)).toEqual([]);
      return (await nats.operator.api("STREAM.INFO.EDDY_JOBS_work")).state;
    },
    ({ last_seq }) => last_seq > 2,
  );
  expect(state.messages).toBe(2);
}, 120_000);
