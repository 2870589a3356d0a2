/** A worker's head start on the jobs that its own process enqueues must harm nobody. */
import { expect, test } from "bun:test";
import { wrapQueue } from "../../adapters/kit/wrap_queue.ts";
import { MemoryBroker } from "../../adapters/memory.ts";
import { SimulatedPlatform } from "../../runtimes/simulated.ts";
import { defineWorker, Producer, queue, startWorker } from "../../src/mod.ts";

test("a worker with no free slot leaves the other new jobs to an idle worker", async () => {
  const platform = new SimulatedPlatform();
  const memory = new MemoryBroker({ now: () => platform.now(), wallNow: () => platform.wallNow() });
  const broker = Object.assign(memory, { together: (send: () => void) => send() });
  const work = queue<number>("work");
  const started: string[] = [];
  const workerOf = (name: string) => {
    const handle = async ({ body }: { body: number }) => {
      if (body > 0) started.push(name);
      if (body > 0) await platform.sleep(body);
    };
    return defineWorker({ queues: [work.handle(handle, { concurrency: 2, prefetch: 1 })] });
  };
  const session = async () => {
    const here = await startWorker(workerOf("here"), { broker, platform });
    const distant = memory.connect();
    const open = distant.queue.bind(distant);
    distant.queue = (name, settings) =>
      wrapQueue(open(name, settings), (inner) => ({
        watch: (onWake, ...rest) => inner.watch(() => platform.setTimer(5, onWake), ...rest),
      })) as ReturnType<typeof open>;
    const far = await startWorker(workerOf("far"), { broker: distant, platform });
    const jobs = new Producer({ broker, platform });
    for (let n = 0; n < 15; n++) {
      await platform.sleep(100);
      await jobs.enqueue(work, 0);
    }
    await platform.sleep(1_000);
    await jobs.enqueueMany(work, Array(4).fill({ body: 5_000 }));
    await platform.sleep(1_000);
    expect(started).toEqual(["here", "here", "far", "far"]);
    await Promise.all([here.stop(), far.stop()]);
  };
  await platform.run(session(), Infinity);
});
