// needs: history
/** A worker of the previous release does not know the records of cancelled jobs. */
import { afterAll, expect, test } from "bun:test";
import { bunSqlite } from "../../adapters/sqlite/bun_driver.ts";
import { SqliteBroker } from "../../adapters/sqlite/mod.ts";
import * as today from "../../runtimes/app/mod.ts";
import { KEEP_RECORD } from "../../src/job/ends/records.ts";
import { openExisting } from "../../src/job/open_existing.ts";
import { until } from "../support/until.ts";
import { scratch } from "../surfaces/cli/process.ts";
import { PREVIOUS_RELEASE, unpack } from "./stored/releases.ts";

const stack = new AsyncDisposableStack();
afterAll(() => stack.disposeAsync());
const release = stack.use(unpack(PREVIOUS_RELEASE));
const folder = stack.use(await scratch());

test.each([false, true])(
  "it leaves a due one alone, and runs its jobs. With schedules: %p",
  async (has) => {
    const paths = ["runtimes/app/mod.ts", "adapters/sqlite/mod.ts", "adapters/sqlite/bun_driver.ts"];
    const old = Object.assign(
      {},
      ...(await Promise.all(paths.map((path) => import(`${release.root}/${path}`)))),
    );
    const file = folder.file(`${has}.db`);
    const [ran, errors] = [[], []];
    const open = (version) => {
      const mails = version.queue("mails").handle(({ id }) => void ran.push(id), { keepDone: {} });
      const log = (level, message) => void (level === "error" && errors.push(message));
      const broker = () => new version.SqliteBroker({ database: version.bunSqlite({ file }) });
      const options = { broker, queues: [mails], log };
      const jobs = version.createJobs({ ...options, ...(has && { schedules: version.schedules() }) });
      return { mails, jobs: stack.adopt(jobs, () => jobs.close()) };
    };
    const { jobs, mails } = open({ ...today, SqliteBroker, bunSqlite });
    await jobs.drain();
    await jobs.enqueue(mails, null, { id: "unwanted", delay: "1h" });
    await jobs.cancel(mails, "unwanted");
    const broker = stack.adopt(new SqliteBroker({ database: bunSqlite({ file }) }), (one) => one.close());
    const stored = await openExisting(broker, "mails");
    const read = async () => (await stored.readRecords({ kind: "named", names: [KEEP_RECORD] })).records[0];
    const kept = await read();
    await stored.writeRecords([{ ...kept, ifVersion: kept.version, dueInMs: 0 }], []);

    await open(old).jobs.start();
    await until("the old worker has met the record", () => errors.length > 0);
    for (const id of ["a", "b", "c"]) {
      await jobs.enqueue(mails, null, { id });
      await until("the job has run", () => ran.includes(id));
    }
    // It takes the record for a schedule, says so, and waits a minute.
    expect(errors).toHaveLength(1);
    expect((await read()).value).toBe(kept.value);
    await expect(jobs.result(mails, "unwanted")).rejects.toThrow("was cancelled");
  },
  60_000,
);
