/** The records of cancelled and expired jobs go by themselves, by their age and by their number. */
import { describe, expect, test } from "bun:test";
import { wrapQueue } from "../../../adapters/kit/wrap_queue.ts";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import { openExisting } from "../../../src/job/open_existing.ts";
import { queue } from "../../../src/mod.ts";
import { cancelJob } from "../../../src/producer/cancel.ts";
import { Producer } from "../../../src/producer/producer.ts";
import { schedules } from "../../../src/schedules/mod.ts";
import { defineWorker, drain, startWorker } from "../../support/parts.ts";
import { wrapBroker } from "../schedules/station.ts";

const MINUTE = 60_000;
const mails = queue("mails");

describe.each([
  ["worker", false],
  ["worker", true],
  ["cron", false],
  ["cron", true],
])("a %s, with schedules: %p", (host, hasSchedules) => {
  async function begin(keepDone) {
    const platform = new SimulatedPlatform();
    const engine = new MemoryBroker({ now: () => platform.now(), wallNow: () => platform.wallNow() });
    const producer = new Producer({ broker: engine, platform });
    const [verbs, logs] = [[], []];
    const counting = async (verb, call) => {
      Object.assign(broker, { requests: verbs.push(verb) });
      await platform.sleep(5);
      return await call();
    };
    const broker = wrapBroker(engine, (one) => wrapQueue(one, () => ({}), counting));
    /** Works with one worker, or with a drain of the free plan each minute. */
    const work = (minutes: number, options = { keepDone }) => {
      const worker = defineWorker({
        queues: [queue("mails").handle(() => {}, options)],
        log: (level, message) => void (level === "error" && logs.push(message)),
        ...(hasSchedules && { schedules: schedules() }),
      });
      const session = async () => {
        const running = host === "worker" ? await startWorker(worker, { broker, platform }) : undefined;
        for (let passed = 0; passed < minutes; passed += 1) {
          if (host === "cron") await drain(worker, { broker, platform, budget: { maxRequests: 50 } });
          await platform.sleep(MINUTE);
        }
        await running?.stop();
      };
      return platform.run(session(), Infinity);
    };
    await work(1);
    const opened = await openExisting(engine, "mails");
    return {
      ...{ work, verbs, logs, producer, platform },
      async cancel(ids: string[]) {
        for (const id of ids) {
          await producer.enqueue(mails, null, { id, delay: "100d" });
          await cancelJob(await producer.singleJobs.openFull(mails, "cancel"), id);
          await platform.run(platform.sleep(1), Infinity);
        }
      },
      /** Returns the names of the records, with the ids in place of the ends. */
      async stored(prefix = "end") {
        const { records } = await opened.readRecords({
          kind: "range",
          after: `${prefix}:`,
          before: `${prefix};`,
        });
        return records
          .map(({ name, value }) => (name.startsWith("end:id:") ? JSON.parse(value).id : name))
          .sort();
      },
    };
  }

  test("each goes after keepDone.for, and an idle queue then costs nothing", async () => {
    const { work, cancel, stored, verbs, logs, producer } = await begin({ for: "10m" });
    await cancel(["early", "twice"]);
    await producer.enqueue(mails, null, { id: "expired", delay: 10, expires: 1 });
    await work(6);
    await cancel(["twice"]);
    await work(2);
    expect(await stored("end:id")).toEqual(["early", "expired", "twice"]);
    await work(6);
    expect(await stored("end:id")).toEqual(["twice"]);
    await work(6);
    expect(await stored()).toEqual(["end:due:keep"]);
    verbs.length = 0;
    await work(20);
    // A worker that starts compares its option once, and its schedules.
    const atStart = host === "worker" ? 2 + Number(hasSchedules) : 0;
    expect(verbs.filter((verb) => verb.endsWith("Records")).length).toBe(atStart);
    expect(logs).toEqual([]);
  });

  test("only the newest keepDone.most stay", async () => {
    const { work, cancel, stored } = await begin({ for: "1d", most: 3 });
    await cancel(Array.from({ length: 1_500 }, (_, n) => `m${n}`));
    await work(6);
    expect(await stored("end:id")).toEqual(["m1497", "m1498", "m1499"]);
    await cancel(["next"]);
    await work(3);
    expect(await stored("end:id")).toEqual(["m1498", "m1499", "next"]);
  });

  test("all go when the handler no longer has keepDone", async () => {
    const { work, cancel, stored, logs } = await begin({ for: "1d" });
    await cancel(["before"]);
    await work(3, {});
    await cancel(["after"]);
    expect(await stored()).toEqual([]);
    expect(logs).toEqual([]);
  });

  test("one that is too old is not shown, although no worker has deleted it", async () => {
    const { cancel, producer, platform } = await begin({ for: "10m" });
    await cancel(["m"]);
    const { ends } = await producer.existing(mails);
    expect((await ends.find("m")).outcome).toBe("cancelled");
    await platform.run(platform.sleep(10 * MINUTE), Infinity);
    expect(await ends.find("m")).toBeUndefined();
  });
});
