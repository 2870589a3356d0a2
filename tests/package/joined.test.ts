/** Tests `dist/joined`, which Bun, Deno and Node load in place of the single modules. */
import { describe, expect, test } from "bun:test";
import { readFileSync, symlinkSync } from "node:fs";
import { dirname, join } from "node:path";
import manifest from "../../package.json" with { type: "json" };
import { ROOT } from "../hosts/inside/process.ts";
import { RunningCommand, scratch } from "../surfaces/cli/process.ts";

const ENTRIES = Object.entries(manifest.exports).filter(([, target]) => typeof target !== "string");
const transpiler = new Bun.Transpiler({ loader: "js" });

/** Returns the files and the packages that an import of this file loads at once. */
function loadedBy(entry) {
  const loaded = new Set([join(entry)]);
  for (const file of loaded) {
    if (!/^dist\/.*\.js$/.test(file)) continue;
    for (const { kind, path } of transpiler.scanImports(readFileSync(join(ROOT, file), "utf8")))
      if (kind === "import-statement") loaded.add(path.startsWith(".") ? join(dirname(file), path) : path);
  }
  return [...loaded];
}

describe.each(ENTRIES)("%s", (_, target) => {
  test("is joined, except for a Worker, whose bundler may also have the condition node", () => {
    expect(target.node).toBe(target.default.replace("dist/", "dist/joined/"));
    expect(Object.keys(target).slice(0, 2)).toEqual(["types", "workerd"]);
    expect(JSON.stringify(target.workerd)).not.toContain("joined");
  });

  test("loads no single module, and no further optional peer or module of a runtime", () => {
    const single = loadedBy(target.default);
    const isAllowed = (one) =>
      one.startsWith("dist/")
        ? one.startsWith("dist/joined/")
        : single.includes(one) || one.split("/")[0] in manifest.dependencies;
    expect(loadedBy(target.node).filter((one) => !isAllowed(one))).toEqual([]);
  });
});

test("the exports have the same names in both forms, and the same ones are identical", async () => {
  async function exportsOf(condition) {
    const firstPlaces = new Map();
    const lines = [];
    // The entries for Workers need workerd.
    for (const [entry, target] of ENTRIES.filter(([name]) => !name.includes("workers"))) {
      for (const [name, value] of Object.entries(await import(join(ROOT, target[condition])))) {
        if (!firstPlaces.has(value)) firstPlaces.set(value, entry);
        lines.push(`${entry} ${name}: ${value.name} of ${firstPlaces.get(value)}`);
      }
    }
    return lines;
  }
  const joined = await exportsOf("node");
  expect(joined).toContain("./adapter-kit BrokerError: BrokerError of ./app");
  expect(joined).toEqual(await exportsOf("default"));
});

test("eddy/app loads at most a fifth as many files", () => {
  const { node, default: single } = manifest.exports["./app"];
  expect(loadedBy(node).length).toBeLessThanOrEqual(loadedBy(single).length / 5);
});

const WORKER = `
  import { createJobs, queue, StepError } from "eddy/app";
  const own = queue("own").workflow(async (run) => {
    const fail = () => { throw new Error("No"); };
    const error = await run.step("fail", fail, { maxAttempts: 1 }).catch((thrown) => thrown);
    console.log("One copy: " + (error instanceof StepError));
    try { queue("") } catch ({ stack }) { console.log(stack) }
  });
  export const jobs = createJobs({ queues: [own] });`;

test.each([
  ["Bun", "bun", WORKER],
  ["Deno", "deno run -A", WORKER],
  ["Node", "node", WORKER],
  ["Node, with a worker that it must compile,", "node", `enum Kind { Own } ${WORKER}`],
])("the command on %s shares the worker's classes, and stacks name functions", async (_, runtime, worker) => {
  await using project = await scratch({
    "package.json": '{ "type": "module", "dependencies": { "eddy": "*" } }',
    "node_modules/.keep": "",
    "worker.ts": worker,
  });
  symlinkSync(ROOT, project.file("node_modules/eddy"));
  const [program, ...flags] = runtime.split(" ");
  const command = [
    join(ROOT, "node_modules/.bin", program),
    ...flags,
    `node_modules/eddy/${manifest.bin.eddy}`,
  ];
  const eddy = (...args) => new RunningCommand([...command, ...args], { cwd: project.path }).ended();
  expect(await eddy("enqueue", "own", "1")).toMatchObject({ code: 0 });
  const { out } = await eddy("drain");
  expect(out).toContain("One copy: true");
  expect(out).toMatch(/at queue \(.*dist\/joined\/chunks\/core\.js:\d{2,}:\d{1,2}\)/);
});
