/** Commands load code that was written for Next.js, TypeORM or CommonJS. */
import { expect, test } from "bun:test";
import { symlink } from "node:fs/promises";
import { resolve } from "node:path";
import { RunningCommand, START, scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

/** Runs a job that prints `value`, and returns the lines before the summary. */
async function printed(runtime: keyof typeof START, setup: string, value: string, files = {}) {
  await using folder = await scratch({
    ...files,
    "node_modules/.keep": "",
    "package.json": "{}",
    "worker.ts": `import { createJobs, queue } from "eddy/app";
      ${setup}
      export const jobs = createJobs({ queues: [queue("q").handle(() => console.log(String(${value})))] });`,
  });
  await symlink(resolve(import.meta.dir, "../../.."), folder.file("node_modules/eddy"));
  await eddy(["enqueue", "q", "1", "--any-queue"], { cwd: folder.path });
  await using command = new RunningCommand([...START[runtime], "drain"], { cwd: folder.path });
  const { code, out, err } = await command.ended();
  expect([code, err]).toEqual([0, expect.stringMatching(/^.* acked=1\n$/)]);
  return out.split("\n").slice(0, -2);
}

test.each([
  ["node", "installed"],
  ["node", "missing"],
  ["bun", "installed"],
  ["bun", "missing"],
] as const)("server-only does nothing on %s if it is %s", async (runtime, state) => {
  const files = {
    "first.ts": 'console.log("once");',
    "db.ts": 'import "server-only"; export const rows = 3;',
    ...(state === "installed" && { "node_modules/server-only/index.js": 'throw new Error("Not here");' }),
  };
  const setup = 'import "./first.ts"; import { rows } from "./db.ts";';
  expect(await printed(runtime, setup, "rows", files)).toEqual(["once", "3"]);
});

test("decorated fields keep their values and report their types", async () => {
  const setup = `import { sep } from "node:path/posix";
    const seen = [];
    Reflect.metadata = (_, type) => () => void seen.push(type.name);
    const column = (_, name) => void seen.push(name);
    class Photo {
      @column id!: number;
      @column folder: string = sep;
      @column path: string = this.folder + "a";
    }`;
  expect(await printed("node", setup, "[JSON.stringify(new Photo()), seen]")).toEqual([
    '{"folder":"/","path":"/a"},Number,id,String,folder,String,path',
  ]);
});

test.each([
  ["", "typeof __dirname"],
  ["", 'typeof require("node:os").EOL'],
  ["const __dirname = process.cwd();", "typeof __dirname"],
])("a handler has the variables of CommonJS: %s %s", async (setup, value) => {
  expect(await printed("node", setup, value)).toEqual(["string"]);
});
