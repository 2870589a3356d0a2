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
/** The id of a job in a plain queue. Its end leaves a gap that takes the mails' records, but no verdict. */
const PLAIN = -1;

async function check(way, runnerName, write, hasGap) {
  const { server, fill, cause } = WAYS[way];
  await using nats = await startOwnNats(server);
  const cell = { write, name: "mails", options: { concurrency: 3, maxAttempts: 2 } };
  const options = cellApp(cell, nothingSeen());
  const [mails, plain] = options.queues;
  const app = createJobs({ broker: () => nats.connect(), ...options });
  await app.drain();
  for (const n of WRITING) await app.enqueue(mails, { n, text: TEXT });
  if (hasGap) {
    await app.enqueue(plain, { n: PLAIN, text: "x".repeat(2_500) });
    // This job comes back too.
    const dying = await nats.open(plain.name, {}, { leaseMs: LEASE_MS });
    expect((await dying.claim({ leaseId: "dies", max: 1, waitMs: 5_000 })).deliveries).toHaveLength(1);
  }
  const makeRoom = await fill(nats);

  await using runner = await RUNNERS[runnerName](cell, {
    connect: () => nats.connect(),
    bindings: { EDDY_BROKER: nats.server.url },
  });
  await Bun.sleep(FULL_MS[runnerName]);
  await eventually(
    runner.seen,
    ({ followed, log }) => followed.includes(PLAIN) === hasGap && cause.test(log.join()),
  );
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
