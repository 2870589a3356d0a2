/** Crosses each write of a worker with a database that may not grow. */
import { describe, expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { Scratch } from "../../support/sqlite_scratch.ts";
import { checkCell } from "./cell.ts";
import { WRITES } from "./writes.ts";

/** Lets another table take every free page. */
function fill(drivers, hasSpare) {
  const [first] = drivers;
  first.exec("CREATE TABLE other (data)");
  if (!hasSpare) first.exec("DELETE FROM eddy_meta WHERE key = 'spare'");
  for (const driver of drivers) driver.exec("PRAGMA max_page_count = 1");
  expect(() => {
    for (;;) first.exec("INSERT INTO other VALUES (zeroblob(3000))");
  }).toThrow("full");
}

describe.concurrent.each([
  ["with its spare pages", true],
  ["whose spare pages are used up", false],
])("a full database %s", (label, hasSpare) => {
  test.each(sized(["follow-up", "result", "saved step"], Object.keys(WRITES)))("%s", async (write) => {
    const [scratch, drivers] = [new Scratch(), []];
    const outcome = await checkCell(write, {
      label,
      name: "work",
      connect: () => scratch.broker(scratch.database({}, (driver) => drivers.push(driver))),
      fill: () => fill(drivers, hasSpare),
      makeRoom: () => drivers.map((driver) => driver.exec("PRAGMA max_page_count = 1000000")),
      cause: /the database has reached its size limit/,
      mayStall: !hasSpare,
    }).finally(() => scratch.remove());
    if (hasSpare) expect(outcome).toBe("all end");
  });
});
