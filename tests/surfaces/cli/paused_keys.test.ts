/** Tests the flags for paused keys. */
import { expect, test } from "bun:test";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

test("a key is paused, listed and resumed", async () => {
  await using folder = await scratch();
  const run = async (...args: string[]): Promise<string> => {
    const { out, err } = await eddy(args, { cwd: folder.path });
    return out || err;
  };
  expect(await run("pause", "calls", "--key", "a", "--for", "10m")).toBe("Paused key a of calls for 10m\n");
  await run("pause", "calls", "--key", "b");
  expect(await run("pause", "calls", "--list")).toMatch(/^a: until 20.*Z\nb: until resumed\n$/);
  expect(await run("resume", "calls", "--key", "a")).toBe("Resumed key a of calls\n");
  expect(JSON.parse(await run("pause", "calls", "--list", "--json")).keys).toEqual([{ key: "b" }]);
  expect(await run("pause", "calls", "run-1", "--key", "a")).toContain("either --key or an ID");
});
