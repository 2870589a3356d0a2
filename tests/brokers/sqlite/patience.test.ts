/** Tests the waits of SQLite's transactions. */
import { expect, test } from "bun:test";
import { elapse } from "../../../adapters/sqlite/connection/busy_wait.ts";

test("a time in the past causes no warning", async () => {
  const warned: string[] = [];
  const warn = ({ name }: Error) => void warned.push(name);
  process.on("warning", warn);
  try {
    await elapse(-0.2);
    // Warnings are printed in a later turn.
    await elapse(1);
    await elapse(1);
  } finally {
    process.off("warning", warn);
  }
  expect(warned).toEqual([]);
});
