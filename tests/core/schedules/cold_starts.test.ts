/** Each process loads the app anew, so `start: new Date()` differs in each. */
import { afterAll, expect, setSystemTime, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/mod.ts";

const NOON = Date.UTC(2027, 2, 1, 12);
const MINUTE = 60_000;
afterAll(() => setSystemTime());

function deployment() {
  const broker = new MemoryBroker({ now: () => Date.now() });
  /** The minutes after noon at which the jobs were due. */
  const due = [];
  const work = queue("work").handle(({ id }) => {
    due.push((Date.parse(id.split("@")[1]) - NOON) / MINUTE);
  });
  const hourly = (start, body = null) => every("hourly", "1h", work, body, { start });

  /** Loads the app in this minute after noon, and drains once. */
  async function coldStart(minute, declare, lateMinutes = 0) {
    setSystemTime(NOON + minute * MINUTE);
    const jobs = createJobs({ broker: () => broker, queues: [work], schedules: declare(), log() {} });
    setSystemTime(NOON + (minute + lateMinutes) * MINUTE);
    await jobs.drain({ budget: { maxWait: 0 } });
    return jobs;
  }
  return { due, hourly, coldStart };
}

test.each([0, 0.5, 2, 9])(
  "the interval stays if each process drains %d minutes after it has loaded",
  async (late) => {
    const { due, hourly, coldStart } = deployment();
    for (let minute = 5; minute < 150; minute += 10)
      await coldStart(minute, () => [hourly(new Date())], late);
    const first = late < 1 ? 5 : 5 + late;
    expect(due).toEqual([first, first + 60, first + 120]);
  },
);

test("the interval stays if the app loads slowly, or a deploy changes the body", async () => {
  const { due, hourly, coldStart } = deployment();
  for (const minute of [5, 30, 70])
    await coldStart(minute, () => schedules(hourly(new Date(Date.now() - 6_000), minute)));
  expect(due).toEqual([4.9, 64.9]);
});

test("the start that an earlier version has stored stays", async () => {
  const { due, hourly, coldStart } = deployment();
  await coldStart(5, () => [hourly(new Date(NOON - 20 * MINUTE))]);
  for (const minute of [10, 45, 50]) await coldStart(minute, () => [hourly(new Date())]);
  expect(due).toEqual([40]);
});

test.each([
  ["no start", undefined],
  ["a start that is still to come", new Date(NOON + 600 * MINUTE)],
])("it starts a schedule now that had %s", async (_, before) => {
  const { due, hourly, coldStart } = deployment();
  await coldStart(5, () => [hourly(before)]);
  for (const minute of [10, 20, 75]) await coldStart(minute, () => [hourly(new Date())]);
  expect(due).toEqual([10, 70]);
});

test.each([
  [undefined, [5, 60, 120]],
  [-600, [5, 60, 120]],
  [10, [5, 70, 130]],
  [19.5, [5, 19.5, 79.5]],
  [40, [5, 40, 100]],
])("a change to the fixed start %p takes effect", async (start, expected) => {
  const { due, hourly, coldStart } = deployment();
  await coldStart(5, () => [hourly(new Date())]);
  for (let minute = 20; minute < 135; minute += 10)
    await coldStart(minute, () => [hourly(start && new Date(NOON + start * MINUTE))]);
  expect(due).toEqual(expected);
});

test("a process that loads just after a fixed start changes nothing", async () => {
  const { due, hourly, coldStart } = deployment();
  for (const minute of [5, 10.01, 11, 70.01])
    await coldStart(minute, () => [hourly(new Date(NOON + 10 * MINUTE))]);
  expect(due).toEqual([10, 70]);
});

test("each set at run time starts its schedule again", async () => {
  const { due, hourly, coldStart } = deployment();
  for (const minute of [5, 10]) {
    const jobs = await coldStart(minute, () => schedules());
    await jobs.schedules.set(hourly(new Date()));
    await jobs.drain({ budget: { maxWait: 0 } });
  }
  expect(due).toEqual([5, 10]);
});
