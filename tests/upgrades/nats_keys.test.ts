// needs: nats, history
/** A worker of 0.6.0 knows no keys, no `limits.running` and no `unique` on NATS. It must lose no such job. */
import { afterAll, describe, expect, test } from "bun:test";
import * as today from "../../runtimes/app/mod.ts";
import { appOn, untilEmpty } from "../brokers/nats/keys/apps.ts";
import { LIMITS } from "../brokers/nats/keys/judge.ts";
import { natsForFile } from "../support/nats_fixture.ts";
import { sized } from "../support/sized.ts";
import { until } from "../support/until.ts";
import { unpack } from "./stored/releases.ts";

const release = unpack("23faddf0");
afterAll(() => release[Symbol.dispose]());
const older: typeof today = await import(`${release.root}/runtimes/app/mod.ts`);
const { NatsBroker: OlderBroker } = await import(`${release.root}/adapters/nats/mod.ts`);

const ALL = (Object.keys(LIMITS) as (keyof typeof LIMITS)[]).flatMap((limit) =>
  ["0.6.0", "today's code"].map((creator) => [limit, creator] as const),
);

describe.each([...sized(["2.10"], ["2.10", "newest"])])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  test.each(sized([ALL[0]!, ALL[7]!], ALL))(
    "%s, on a stream that %s created",
    async (limit, creator) => {
      const name = nats.name();
      const [done, seen, seenByOld] = [[] as number[], new Set<number>(), new Set<number>()];
      const handle = async (job: today.Job<number>) => {
        const { body } = job;
        const kind = seen.has(body) ? 0 : body % 5;
        seen.add(body);
        if (kind === 1 || kind === 2) return job.retry({ delay: (kind - 1) * 20 });
        if (kind === 3) return job.deadLetter("no");
        if (body % 5 === 4) await job.sleep("pause", 20);
        done.push(body);
      };
      const jobs = today
        .queue<number>(name)
        .handle(handle, { concurrency: 3, limits: LIMITS[limit], keyOptional: true });
      const oldJobs = older
        .queue<number>(name)
        .handle((job) => seenByOld.add(job.body) && handle(job), { concurrency: 3 });
      const broker = () => new OlderBroker({ url: nats.server.url });
      const old = older.createJobs({ queues: [oldJobs], broker, log() {} });
      const app = appOn(nats.connect(), jobs);
      await using _ = {
        [Symbol.asyncDispose]: async () => void (await Promise.all([old.close(), app.close()])),
      };
      let count = 0;
      /** Enqueues a job for each feature and each verdict. */
      const enqueue = async () => {
        for (const end = count + 30; count < end; count += 1) {
          const [id, key] = [`job-${count}`, `key-${count % 10}`];
          const features = [
            { key },
            { key, priority: "high" },
            { key, delay: 20 },
            { id, delay: 20 },
            { id, unique: "untilStarted" },
            { id, key, unique: "latest" },
          ] as const;
          await app.enqueue(jobs, count, features[Math.floor(count / 5) % 6]);
        }
      };

      if (creator !== "0.6.0") await app.drain();
      await old.start();
      await enqueue();
      await until("the old worker has given each verdict", () =>
        [0, 1, 2, 3, 4, 20].every((one) => seenByOld.has(one)),
      );
      await old.redrive(oldJobs);
      await app.start();
      for (let round = 0; round < sized(1, 5); round += 1) await enqueue();
      await Promise.all([old.close(), app.close()]);

      // Each drain is a new process, as under a cron.
      await until("all jobs are done", async () => {
        const cron = appOn(nats.connect(), jobs);
        await cron.redrive(jobs);
        await cron.drain({ budget: { maxWait: 0 } });
        await cron.close();
        return new Set(done).size === count;
      });
      const last = appOn(nats.connect(), jobs);
      await last.drain();
      expect(await untilEmpty(last, name)).toMatchObject({ failed: 0 });
      expect(done.length).toBe(count);
    },
    180_000,
  );
});
