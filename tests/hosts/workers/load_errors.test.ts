// needs: slow
/** Nothing creates an error while modules load. To make its stack, V8 would parse the whole script again. */
import { afterAll, describe, expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { bundle } from "../../../bench/edge/bundle.ts";
import { Isolate } from "../../../bench/edge/isolate.ts";
import { Scratch } from "../../../bench/support/servers.ts";
import manifest from "../../../package.json" with { type: "json" };
import { NODE } from "../node/process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
/** With this flag, V8 prints whatever is thrown, also by the runtime itself. */
const PRINT_THROWN = "--print-all-exceptions";
/** Throws and catches each new error, so that V8 prints those too that are only created. */
const THROW_CREATED = `
  for (const name of Object.getOwnPropertyNames(globalThis).filter((one) => /(Error|Exception)$/.test(one))) {
    const thrown = (error) => { try { throw error; } catch { return error; } };
    globalThis[name] = new Proxy(globalThis[name], {
      apply: (...call) => thrown(Reflect.apply(...call)),
      construct: (...call) => thrown(Reflect.construct(...call)),
    });
  }`;
/** Marks the end of the top level, after which a rehearsal may have errors. Repeating it flushes V8's output. */
const THROW_END = `for (let n = 0; n < 20; n++) try { throw "top level".toUpperCase(); } catch {}`;
const watched = (code) => [THROW_CREATED, code, THROW_END].join(";\n");

const scratch = new Scratch();
afterAll(() => scratch.remove());

/** Returns the stack of each error that V8 has printed before the end of the top level. */
function stacksIn(output) {
  const stacks = output.split("Exception thrown:").map((text) => text.split("==== Details")[0]);
  const end = stacks.findIndex((stack) => stack.includes("TOP LEVEL"));
  expect(end).toBeGreaterThan(0);
  return stacks.slice(1, end);
}

/** Returns a module that loads each export of the package whose name passes. */
const loading = (condition, passes) =>
  Object.entries(manifest.exports)
    .filter(([name, target]) => typeof target !== "string" && passes(name))
    .map(([, { [condition]: file }]) => (file.default ?? file).replace(/dist\/(.*)\.js$/, "$1.ts"))
    .map((file, at) => `import * as m${at} from "${join(ROOT, file)}"; globalThis.m${at} = m${at};`)
    .join("\n");

async function written(code) {
  const file = `${scratch.file()}.mjs`;
  await Bun.write(file, code);
  return file;
}

async function bundled(entry, hasNats) {
  const outfile = scratch.file();
  await bundle({ entry, checkout: ROOT, hasNats, outfile, minify: false });
  return await written(watched(await Bun.file(outfile).text()));
}

async function errorsOfWorker(options) {
  const usual = { flags: ["nodejs_compat"], variables: {}, v8Flags: [PRINT_THROWN] };
  await using isolate = await Isolate.start({ ...usual, ...options });
  return stacksIn(isolate.startUpOutput);
}

test.each(["new RangeError()", "new (class extends Error {})()", "try { crypto.randomUUID() } catch {}"])(
  "the check notices %s",
  async (code) => {
    const script = await written(watched(`${code}; export default {}`));
    expect(await errorsOfWorker({ script })).toHaveLength(1);
  },
);

// A Worker cannot connect while it starts, so these need no server.
const REDIS = { EDDY_BROKER: "https://redis.invalid", EDDY_BROKER_TOKEN: "token" };
const NATS = { EDDY_BROKER: "wss://nats.invalid" };
const [plain, withNats] = [await bundled("readme.js", false), await bundled("readme.js", true)];

describe.each([
  ["Redis", { script: plain, variables: REDIS }],
  ["Redis without nodejs_compat", { script: plain, variables: REDIS, flags: [] }],
  ["Redis in the build for NATS", { script: withNats, variables: REDIS }],
  ["NATS", { script: withNats, variables: NATS }],
])("the README's file on %s starts without an error", (_, options) => {
  test("with a plain cron", async () => {
    expect(await errorsOfWorker(options)).toEqual([]);
  });

  test("with EDDY_DRAINS", async () => {
    expect(await errorsOfWorker({ ...options, drains: "EddyQueue" })).toEqual([]);
  });
});

test("the entry points for Workers load without an error", async () => {
  const code = loading("workerd", (name) => /workers|app$|adapters\/(redis|nats)$/.test(name));
  const script = await bundled(await written(`${code} export default {};`), true);
  expect(await errorsOfWorker({ script })).toEqual([]);
});

test("the other entry points and createJobs load without an error on Node", async () => {
  const entry = await written(`${loading("default", (name) => !/workers|bun$/.test(name))}
    import { createJobs, queue } from "${ROOT}/runtimes/app/mod.ts";
    createJobs({ queues: [queue("a").handle(() => {}), queue("b").workflow(async () => {})] }).dashboard();
    new Error("the only one");`);
  const built = await Bun.build({ entrypoints: [entry], target: "node", packages: "external" });
  const input = watched(await built.outputs[0].text());
  // V8 drops what does not fit into a pipe, because Node makes it non-blocking.
  const output = scratch.file();
  const streams = { stdin: Buffer.from(input), stdout: Bun.file(output) };
  const node = Bun.spawnSync([NODE, PRINT_THROWN, "--input-type=module"], { cwd: ROOT, ...streams });
  expect(node.exitCode, String(node.stderr)).toBe(0);
  const out = await Bun.file(output).text();
  // Node and other packages have errors of their own.
  const own = stacksIn(out).filter((stack) => stack.includes("[eval1]"));
  expect(own, own.join("\n")).toHaveLength(1);
});
