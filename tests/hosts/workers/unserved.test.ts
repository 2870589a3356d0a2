import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { Workerd } from "../../support/workerd.ts";

test("an app's object warns once of jobs and children that no handler runs", async () => {
  const entry = resolve(import.meta.dir, "unserved_worker.ts");
  const workerd = await Workerd.start({ entry, objects: { EDDY_QUEUE: "Queues" } });
  try {
    const enqueue = (body: string) => workerd.json<string[]>("/", { method: "POST", body });
    expect(await enqueue("typo")).toEqual(["typo"]);
    await enqueue("typo");
    await enqueue("parents");
    const warned = await eventually(
      () => workerd.json<string[]>("/"),
      (names) => names.length > 1,
    );
    expect(warned).toEqual(["typo", "children"]);
  } finally {
    await workerd.stop();
  }
});
