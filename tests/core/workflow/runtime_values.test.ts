import { afterAll, expect, test } from "bun:test";
import { Workerd } from "../../support/workerd.ts";

const entry = `${import.meta.dir}/runtime_values.ts`;
const workerd = await Workerd.start({ entry, buckets: ["FILES"] });
afterAll(() => workerd.stop());
const lost = expect.stringContaining("was not stored");
const stored = expect.not.stringContaining("hunter2");

test("the results of R2 are copied", async () => {
  expect(await workerd.json<unknown>("/")).toEqual([
    [stored, 3],
    [stored, "a", lost],
  ]);
});

test("steps in an object return the results of R2", async () => {
  await using stack = new AsyncDisposableStack();
  const started = await Workerd.start({
    entry: `${import.meta.dir}/r2_worker.ts`,
    buckets: ["FILES"],
    objects: { EDDY_QUEUE: "EddyQueue" },
    rules: { requests: 50, connections: 6 },
  });
  stack.defer(() => started.stop());
  expect(await started.json<unknown>("/")).toEqual([3, "a", ["a"], lost]);
});

test("a response of Node's fetch is copied", async () => {
  const code = `const { fieldsOfCopy } = await import(${JSON.stringify(entry)});
    const reply = await fetch("${await workerd.url()}?key=hunter2", { headers: { authorization: "hunter2" } });
    console.log(JSON.stringify(fieldsOfCopy(reply, "ok", "json")));`;
  expect(await Bun.$`node --input-type=module -e ${code}`.json()).toEqual([stored, lost, lost]);
});
