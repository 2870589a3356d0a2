/** Tests `enqueue --max-delay`. */
import { expect, test } from "bun:test";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

test("a job takes over the deadline of the one that it replaces", async () => {
  await using folder = await scratch();
  const at = { cwd: folder.path };
  const enqueue = ["enqueue", "saves", "1", "--id", "doc", "--unique", "latest"];
  for (const time of ["1h", "9h"]) await eddy([...enqueue, "--delay", time, "--max-delay", time], at);
  const { dueAt } = JSON.parse((await eddy(["job", "saves", "doc", "--json"], at)).out);
  expect(Math.round((dueAt - Date.now()) / 3_600_000)).toBe(1);
  expect((await eddy([...enqueue, "--max-delay", "1h"], at)).err).toContain("--max-delay needs");
});
