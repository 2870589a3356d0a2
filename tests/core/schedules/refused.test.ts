/** A schedule whose job the broker will always refuse holds up no other. */
import { afterAll, expect, setSystemTime, test } from "bun:test";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, every, queue } from "../../../runtimes/app/mod.ts";
import { TooLargeError } from "../../../src/errors.ts";

const NOON = Date.UTC(2027, 2, 1, 12);
afterAll(() => setSystemTime());

test("it is reported, and runs again once the broker takes it", async () => {
  setSystemTime(NOON);
  let isRefusing = true;
  class RefusingBroker extends MemoryBroker {
    queue(...given) {
      const handle = super.queue(...given);
      const write = handle.writeRecords.bind(handle);
      handle.writeRecords = async (writes, jobs) => {
        if (isRefusing && jobs.some(({ body }) => body === '"b"')) throw new TooLargeError("Too large");
        return write(writes, jobs);
      };
      return handle;
    }
  }
  const broker = new RefusingBroker({ now: () => Date.now() });
  const [ran, errors] = [[], []];
  const work = queue("work").handle(({ body }) => void ran.push(body));
  const jobs = createJobs({
    broker: () => broker,
    queues: [work],
    schedules: ["a", "b", "c"].map((name) => every(name, "1h", work, name)),
    onError: (error, { kind, id }) => void errors.push([error.message, kind, id]),
    log() {},
  });
  const drainAt = (minutes) => {
    setSystemTime(NOON + minutes * 60_000);
    return jobs.drain({ budget: { maxWait: 0 } });
  };
  await drainAt(0);
  await drainAt(60);
  expect(ran.splice(0).sort()).toEqual(["a", "c"]);
  expect(errors).toEqual([["Too large", "schedule", "b"]]);
  isRefusing = false;
  await drainAt(62);
  expect(ran).toEqual(["b"]);
});
