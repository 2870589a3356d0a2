import { afterAll, expect, test } from "bun:test";
import { Workerd } from "../support/workerd.ts";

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

test("a response of Node's fetch is copied", async () => {
  const code = `const { fieldsOfCopy } = await import(${JSON.stringify(entry)});
    const reply = await fetch("${await workerd.url()}?key=hunter2", { headers: { authorization: "hunter2" } });
    console.log(JSON.stringify(fieldsOfCopy(reply, "ok", "json")));`;
  expect(await Bun.$`node --input-type=module -e ${code}`.json()).toEqual([stored, lost, lost]);
});
