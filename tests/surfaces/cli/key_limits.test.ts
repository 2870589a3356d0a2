/** Tests the command `limit`, and that limits move with their queue. */
import { expect, test } from "bun:test";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

async function inFolder() {
  const folder = await scratch();
  const run = async (line: string, ...more: string[]): Promise<string> => {
    const { out, err } = await eddy([...line.split(" "), ...more], { cwd: folder.path });
    return out || err;
  };
  return Object.assign(folder, { run });
}

test("a key is limited, shown beside the paused keys, and reset", async () => {
  await using folder = await inFolder();
  const { run } = folder;
  expect(await run("limit calls --key b --running 20")).toBe("Limited key b of calls to 20 at a time\n");
  await run("limit calls --rate 100 --per 1m --key", "a ü");
  await run("pause calls --key c");
  const lines = "a ü: at most 100 per 1m\nb: at most 20 at a time\n";
  expect(await run("limit calls")).toBe(lines);
  expect(await run("pause calls --list")).toBe(`c: until resumed\n${lines}`);
  expect(await run("limit calls --remove --key", "a ü")).toBe("Removed the limit of key a ü of calls\n");
  expect(JSON.parse(await run("limit calls --json")).limits).toEqual([{ key: "b", running: 20 }]);
  for (const [flags, error] of [
    ["--key b", "use --running or --rate, or else --remove"],
    ["--key b --running 1 --remove", "or else --remove"],
    ["--key b --rate 5", "Use --rate and --per together"],
    ["--running 5", "Missing flag: --key"],
    ["--key b --running 0", "Invalid --running"],
  ])
    expect(await run(`limit calls ${flags}`)).toContain(error!);
});

test("limits move to the new broker, whose own ones stay", async () => {
  await using folder = await inFolder();
  const { run } = folder;
  await run("limit calls --key a --running 3 --broker sqlite:old");
  await run("limit calls --key b --running 3 --broker sqlite:old");
  await run("limit calls --key b --running 7 --broker sqlite:new");
  await run("move --from sqlite:old --to sqlite:new");
  expect(await run("limit calls --broker sqlite:new")).toBe(
    "a: at most 3 at a time\nb: at most 7 at a time\n",
  );
  expect(await run("limit calls --broker sqlite:old")).toBe("No key of calls has a limit of its own\n");
});
