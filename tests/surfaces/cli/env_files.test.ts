import { describe, expect, test } from "bun:test";
import { sharedTest } from "../../support/shared_test.ts";
import { eddy, IMPORT_EDDY, RUNTIMES, RunningCommand, START, scratch } from "./process.ts";

const WORKER = `${IMPORT_EDDY}
  console.log(JSON.stringify([process.env.A, process.env.B, process.env.C]));
  export const jobs = createJobs({ queues: [queue("q").handle(() => {})] });`;
const FILES = { ".env": "A=env\nB=env\nC=$A", ".env.local": "B=local", one: "A=one\nB=one", two: "B=two" };

describe.each([...RUNTIMES])("on %s", (runtime) => {
  const test = sharedTest(runtime, ["node", "deno"]);
  async function seen(files: Parameters<typeof scratch>[0], flags: string[] = [], env = {}) {
    await using folder = await scratch({ ...files, "worker.ts": WORKER });
    await using command = new RunningCommand([...START[runtime], "drain", "--broker=memory:", ...flags], {
      cwd: folder.path,
      env: { NODE_ENV: "development", ...env },
    });
    const { code, out, err } = await command.ended();
    expect([code, err]).toEqual([0, ""]);
    return JSON.parse(out.split("\n")[0]!);
  }

  test("the environment overrides .env.local, which overrides .env", async () => {
    expect(await seen(FILES, [], { A: "set" })).toEqual(["set", "local", "set"]);
  });

  test("flags replace both files", async () => {
    expect(await seen(FILES, ["--env-file", "one", "--env-file=two"])).toEqual(["one", "two", null]);
    expect(await seen(FILES, ["--no-env-file"])).toEqual([null, null, null]);
  });

  test("a file from Windows", async () => {
    const text = `\ufeffA = "Müller #1" # note\r\nexport B=\${NONE:-x}\\$A\r\nC="1\\n2"\r\n`;
    expect(await seen({ ".env": text })).toEqual(["Müller #1", "x$A", "1\n2"]);
  });

  test("a reference to an unset variable gets a warning, without any part of the value", async () => {
    await using folder = await scratch({ ".env": `A='pa$sword'\nB=$A$EMPTY\\$x\${NONE:-}\nEMPTY=` });
    await using command = new RunningCommand([...START[runtime], "stats", "--broker=memory:"], {
      cwd: folder.path,
    });
    const { code, err } = await command.ended();
    expect([code, err.match(/^\w+(?= in a .env file refers to)/gm)]).toEqual([0, ["A"]]);
    expect(err).not.toContain("sword");
  });

  test.each([
    ["Latin-1", Buffer.from("A=Müller", "latin1")],
    ["UTF-16", Buffer.from("\ufeffA=1", "utf16le")],
  ])("a file in %s is refused", async (_, bytes) => {
    await using folder = await scratch({ ".env": bytes });
    await using command = new RunningCommand([...START[runtime], "stats", "--broker=memory:"], {
      cwd: folder.path,
    });
    const { code, err } = await command.ended();
    expect([code, err]).toEqual([1, ".env is not UTF-8 text. Convert it to UTF-8\n"]);
  });

  test("a default may have a reference", async () => {
    const files = { ".env": `A=host\nB=\${NONE:-https://\${A}:8443}` };
    expect(await seen(files)).toEqual(["host", "https://host:8443", null]);
    expect(await seen(files, ["--no-env-file"])).toEqual([null, null, null]);
  });

  test("a value that Bun would misread is refused, unless the environment overrides it", async () => {
    const files = { ".env": "A=env", ".env.local": "B=$A" };
    await using folder = await scratch(files);
    await using command = new RunningCommand([...START[runtime], "stats", "--broker=memory:"], {
      cwd: folder.path,
      env: { NODE_ENV: "development" },
    });
    const { code, err } = await command.ended();
    expect(code).toBe(1);
    expect(err).toStartWith("B in .env.local refers to a variable of an earlier file");
    expect(await seen(files, [], { B: "set" })).toEqual(["env", "set", null]);
  });

  test("a folder called .env is skipped", async () => {
    expect(await seen({ ".env/python": "", ".env.local": "A=1" })).toEqual(["1", null, null]);
  });
});

test("a missing --env-file is refused", async () => {
  const { code, err } = await eddy(["stats", "--env-file", "gone.env"]);
  expect([code, err.split("\n")[0]]).toEqual([2, "Invalid --env-file: cannot read gone.env (ENOENT)"]);
});

test("Deno loads the variables that it permits", async () => {
  await using folder = await scratch({ ".env": "OTHER=1\nEDDY_BROKER=sqlite:mine.sqlite" });
  const flags = ["--no-prompt", "--allow-read=.", "--allow-write=.", "--allow-env=EDDY_*,UPSTASH_*"];
  const start = START.deno.flatMap((arg) => (arg === "-A" ? flags : arg));
  await using command = new RunningCommand([...start, "enqueue", "q", "1"], { cwd: folder.path });
  expect(await command.ended()).toMatchObject({ code: 0 });
  expect(await Bun.file(folder.file("mine.sqlite")).exists()).toBe(true);
});
