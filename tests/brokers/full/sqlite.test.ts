/** Crosses each write of a worker or a cron with a database that may not grow. */
import { describe, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { sized } from "../../support/sized.ts";
import { Scratch } from "../../support/sqlite_scratch.ts";
import { checkCell, diagnosesOf } from "./cell.ts";
import { WRITES } from "./writes.ts";

const ROOMY = "PRAGMA max_page_count = 1000000";

/** Lets another table take every free page. */
function fill(first, hasSpare, setLimit) {
  first.exec("CREATE TABLE other (data)");
  if (!hasSpare) first.exec("DELETE FROM eddy_meta WHERE key = 'spare'");
  setLimit("PRAGMA max_page_count = 1");
  expect(() => {
    for (;;) first.exec("INSERT INTO other VALUES (zeroblob(3000))");
  }).toThrow("full");
}

describe.concurrent.each([
  ["worker", "with its spare pages", true],
  ["worker", "whose spare pages are used up", false],
  ["crons", "with its spare pages", true],
  ...sized([], [["crons", "whose spare pages are used up", false]]),
])("%s, a full database %s", (runner, label, hasSpare) => {
  test.each(sized(["follow-up", "result", "saved step"], Object.keys(WRITES)))("%s", async (write) => {
    const [scratch, drivers] = [new Scratch(), new Set()];
    let limit = ROOMY;
    const setLimit = (sql) => {
      limit = sql;
      for (const driver of drivers) driver.exec(sql);
    };
    // The limit belongs to a connection, and each cron has its own.
    const opened = (driver) => {
      const close = driver.close.bind(driver);
      driver.close = () => drivers.delete(driver) && close();
      drivers.add(driver);
      driver.exec(limit);
    };
    const outcome = await checkCell(runner, write, {
      label,
      name: "work",
      connect: () => scratch.broker(scratch.database({}, opened)),
      fill: () => fill([...drivers][0], hasSpare, setLimit),
      makeRoom: () => setLimit(ROOMY),
      cause: /the database has reached its size limit/,
      mayStall: !hasSpare,
    }).finally(() => scratch.remove());
    if (hasSpare) expect(outcome).toBe("all end");
  });
});

test("an app that was refused nothing names the size limit, until there is room again", async () => {
  await using stack = new AsyncDisposableStack();
  const scratch = stack.adopt(new Scratch(), (one) => one.remove());
  const drivers = [];
  const broker = scratch.broker(scratch.database({}, (opened) => drivers.push(opened)));
  const work = queue("work").handle(() => {});
  const app = stack.adopt(createJobs({ queues: [work], broker: () => broker }), (one) => one.close());
  const causes = async () => (await diagnosesOf(app)).map(({ cause }) => cause);
  await app.enqueue(work, "hello");
  expect(await causes()).toEqual([]);

  const [driver] = drivers;
  fill(driver, false, (sql) => driver.exec(sql));
  expect(await eventually(causes, (found) => found.length > 0)).toEqual(["full"]);
  driver.exec("DROP TABLE other");
  await eventually(causes, (found) => found.length === 0);
}, 120_000);
