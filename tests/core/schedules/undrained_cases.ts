/** The warning that nothing drains a queue, for work with a due time. */
import { same } from "../../../adapters/conformance/assert.ts";
import { job } from "../../../adapters/conformance/steps.ts";
import { checkBacklogs, readBacklog } from "../../../src/doctor/backlog.ts";
import { every } from "../../../src/schedules/mod.ts";
import { activityOf, readQueue } from "../../../src/worker/history/activity.ts";
import { HOUR, MINUTE, type ScheduleCase, type Station } from "./station.ts";

async function undrainedMinutes(station: Station, wallNow = station.platform.wallNow()) {
  const ms = activityOf(await readQueue(station.broker, await station.open()), wallNow).activity?.undrainedMs;
  return ms && Math.floor(ms / MINUTE);
}

export const undrainedCases: readonly ScheduleCase[] = [
  {
    name: "a delayed job is undrained from its due time, not from its enqueue",
    async run(station) {
      const opened = await station.open();
      await opened.enqueue("one", [job("later", { delayMs: HOUR })]);
      await station.pass(HOUR + MINUTE);
      const now = (await opened.sizes!()).oldestAt! + HOUR + MINUTE;
      const doctorWarns = async (at: number) => {
        const app = { broker: station.broker, platform: { ...station.platform, wallNow: () => at } };
        const findings = await checkBacklogs(app, new Map([[opened.name, await readBacklog(app, opened)]]));
        return findings.some((one) => "fix" in one);
      };
      same([await undrainedMinutes(station, now), await doctorWarns(now)], [undefined, false], "at first");
      await station.pass(10.1 * MINUTE);
      const later = now + 10.1 * MINUTE;
      same([await undrainedMinutes(station, later), await doctorWarns(later)], [11, true], "later");
    },
  },
  {
    name: "a queue is undrained if nothing carries out its schedule",
    async run(station) {
      const own = [every("a", "1h", station.work, 1)];
      await station.drain(own);
      await station.pass(HOUR);
      same(await undrainedMinutes(station), undefined, "before the next cron");
      await station.pass(10 * MINUTE);
      same(await undrainedMinutes(station), 10, "without a cron");
      const opened = await station.open();
      await opened.pause!();
      same(await undrainedMinutes(station), undefined, "while it is paused");
      await opened.resume!();
      await station.drain(own);
      same(await undrainedMinutes(station), undefined, "after a drain");
    },
  },
];
