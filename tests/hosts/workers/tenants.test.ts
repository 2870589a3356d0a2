/** Tests the parts of an app that need the runtime's help, in Durable Objects. */
import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { Workerd } from "../../support/workerd.ts";

test("handlers call headers() for their new jobs, and a step's Proxy is recognised", async () => {
  const workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "tenants_worker.ts"),
    objects: { EDDY_QUEUE: "EddyQueue" },
    flags: ["nodejs_compat"],
  });
  try {
    expect(await workerd.json("/")).toEqual(["north", "office", "west", "InvalidOptionError"]);
  } finally {
    await workerd.stop();
  }
}, 120_000);
