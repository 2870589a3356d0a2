// needs: nats
/** Jobs succeed in a drain that has no room for their verdicts, and come back. */
import { expect, test } from "bun:test";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { sized } from "../../support/sized.ts";
import { cellApp, LEASE_MS, nothingSeen, WRITING } from "./cell_app.ts";
import { startOwnNats, WAYS } from "./nats_ways.ts";
import { FULL_MS, RUNNERS, whenFree } from "./runners.ts";
import { TEXT, WRITES } from "./writes.ts";

const CASES = ["account", "server"].flatMap((way) =>
  ["crons", "crons in workerd", "object"].flatMap((runner) =>
    ["follow-up", "result"].flatMap((write) => [false, true].map((hasGap) => [way, runner, write, hasGap])),
  ),
);
const SAMPLE = [
  ["account", "crons", "follow-up", false],
  ["account", "crons", "result", true],
];
/** The room that this message leaves takes the mails' records, but no verdict. */
const GAP = "x".repeat(2_500);

async function check(way, runnerName, write, hasGap) {
  const { server, fill, cause } = WAYS[way];
  await using nats = await startOwnNats(server);
  const cell = { write, name: "mails", options: { concurrency: 3, maxAttempts: 2 } };
  const options = cellApp(cell, nothingSeen());
  const [mails, plain] = options.queues;
  const app = createJobs({ broker: () => nats.connect(), ...options });
  await app.drain();
  for (const n of WRITING) await app.enqueue(mails, { n, text: TEXT });
  await nats.operator.api("STREAM.CREATE.GAP", { name: "GAP", subjects: ["gap"] });
  await nats.operator.publish("gap", GAP);
  const makeRoom = await fill(nats);

  await using runner = await RUNNERS[runnerName](cell, {
    connect: () => nats.connect(),
    bindings: { EDDY_BROKER: nats.server.url },
  });
  await eventually(runner.seen, ({ log }) => cause.test(log.join()));
  if (hasGap) await nats.operator.api("STREAM.PURGE.GAP");
  await Bun.sleep(FULL_MS[runnerName]);
  await makeRoom();
  const counts = await eventually(
    async () => [await app.counts(mails), await app.counts(plain)],
    (all) => all.every(({ ready, delayed, running }) => ready + delayed + running === 0),
  );
  const { effects } = await runner.seen();
  if (process.env.FULL_TABLE)
    console.log(`| ${runnerName} | ${way} | ${write} | ${hasGap} | ${effects.length} mails |`);
  expect(counts).toMatchObject([{ failed: 0 }, { failed: 0 }]);
  for (const n of WRITING) expect(effects.filter((one) => one === n).length).toBeOneOf([1, 2]);
  if (WRITES[write].follows)
    await eventually(runner.seen, ({ followed }) => WRITING.every((n) => followed.includes(n)));
}

test.concurrent.each(sized(SAMPLE, CASES))(
  "a full %s, %s, a %s, with a gap: %p. Each mail is sent at most twice",
  (way, runner, write, hasGap) => whenFree(() => check(way, runner, write, hasGap)),
  600_000,
);

test.concurrent.each(sized(["account"], ["account", "server"]))(
  "a plain job whose worker died runs on a full %s, if its queue has no state",
  async (way) => {
    await using nats = await startOwnNats(WAYS[way].server);
    const cell = { write: "result", name: "mails" };
    const options = cellApp(cell, nothingSeen());
    const [, plain] = options.queues;
    const app = createJobs({ broker: () => nats.connect(), ...options });
    await app.drain();
    await app.enqueue(plain, { n: 1 });
    const dying = await nats.open(plain.name, {}, { leaseMs: LEASE_MS });
    expect((await dying.claim({ leaseId: "dies", max: 1, waitMs: 5_000 })).deliveries).toHaveLength(1);
    await WAYS[way].fill(nats);
    await using runner = await RUNNERS.worker(cell, { connect: () => nats.connect() });
    expect(await eventually(runner.seen, ({ followed }) => followed.length > 0)).toMatchObject({
      followed: [1],
    });
  },
  120_000,
);
