/** Compares due times with an oracle that watches a wall clock, and uses no cron library. */
import { describe, expect, test } from "bun:test";
import { timesOf } from "../../../src/schedules/times.ts";

const TICK_MS = 900_000;
const DAY_MS = 86_400_000;

/** The clocks change within a day of each date. */
const CHANGES = {
  "Europe/Berlin": ["2027-03-28", "2027-10-31"],
  "America/New_York": ["2025-03-09", "2025-11-02"],
  // By 30 minutes, by two hours, and at 2:45.
  "Australia/Lord_Howe": ["2025-04-06", "2025-10-05"],
  "Antarctica/Troll": ["2025-03-30", "2025-10-26"],
  "Pacific/Chatham": ["2025-04-06", "2025-09-28"],
  // At midnight. Santiago goes back into the day before.
  "America/Santiago": ["2025-04-06", "2025-09-07"],
  "America/Havana": ["2025-03-09", "2025-11-02"],
};

const HOURS = Array.from({ length: 24 }, (_, hour) => hour);
type Shape = [cron: string, minutes: number[], hours: number[], weekday?: number];
const SHAPES: Shape[] = [
  ["30 2 * * *", [30], [2]],
  ["@daily", [0], [0]],
  ["0 2,14 * * *", [0], [2, 14]],
  ["0 0 2-14/12 * * *", [0], [2, 14]],
  ["0 2,3 * * *", [0], [2, 3]],
  ["15,45 0,23 * * *", [15, 45], [0, 23]],
  ["30 1-3 * * *", [30], [1, 2, 3]],
  ["0 */2 * * *", [0], HOURS.filter((hour) => hour % 2 === 0)],
  [" */15  0-2 * * SUN ", [0, 15, 30, 45], [0, 1, 2], 0],
  ["@hourly", [0], HOURS],
  ["30 0-23 * * *", [30], HOURS],
  ["15,45 * * * 6", [15, 45], HOURS, 6],
];

/** Returns each quarter of an hour around a date, with what the clock shows then. */
function watch(timeZone: string, date: string): { at: number; shown: number }[] {
  const clock = new Intl.DateTimeFormat("sv", { timeZone, dateStyle: "short", timeStyle: "medium" });
  return Array.from({ length: (4 * DAY_MS) / TICK_MS }, (_, n) => {
    const at = Date.parse(date) - 2 * DAY_MS + n * TICK_MS;
    return { at, shown: Date.parse(`${clock.format(at).replace(" ", "T")}Z`) };
  });
}

function oracle(ticks: ReturnType<typeof watch>, [, minutes, hours, weekday]: Shape): number[] {
  const isNamed = (time: Date) =>
    minutes.includes(time.getUTCMinutes()) &&
    hours.includes(time.getUTCHours()) &&
    (weekday === undefined || weekday === time.getUTCDay());
  let unreached = ticks[0]!.shown;
  return ticks.flatMap(({ at, shown }) => {
    const reached: Date[] = [];
    for (; unreached <= shown; unreached += TICK_MS) reached.push(new Date(unreached));
    return (hours === HOURS ? [new Date(shown)] : reached).some(isNamed) ? [at] : [];
  });
}

const iso = (ms: number) => new Date(ms).toISOString();

describe.each(Object.entries(CHANGES))("%s", (timeZone, dates) => {
  test.each(dates)("around %s", (date) => {
    const ticks = watch(timeZone, date);
    const change = ticks.findIndex(({ at, shown }) => shown - at !== ticks[0]!.shown - ticks[0]!.at);
    expect(change).toBeGreaterThan(0);
    // A worker may ask at any time, also in the repeated hour.
    const asked = ticks.slice(change - 9, change + 10).flatMap(({ at }) => [at - 1, at, at + 1_500]);
    const wrong: string[] = [];
    for (const shape of SHAPES) {
      const due = oracle(ticks, shape);
      const times = timesOf({ cron: shape[0], timeZone });
      for (const now of [...due, ...asked]) {
        const right = { next: due.find((at) => at > now), latest: due.findLast((at) => at <= now) };
        for (const method of ["next", "latest"] as const) {
          const [got, expected = got] = [times[method](now), right[method]];
          if (got !== expected)
            wrong.push(`${shape[0]}: ${method}(${iso(now)}) is ${iso(got)}, not ${iso(expected)}`);
        }
      }
    }
    expect(wrong).toEqual([]);
  });
});
