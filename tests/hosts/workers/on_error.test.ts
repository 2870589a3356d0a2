import { expect, test } from "bun:test";
import { resolve } from "node:path";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";

test("an object on the free plan sends more reports than one event has requests", async () => {
  const heard: string[] = [];
  await using api = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: ({ url }) => Response.json(heard.push(url)),
  });
  const workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "on_error_worker.ts"),
    objects: { EDDY_QUEUE: "EddyQueue" },
    rules: { requests: 50, connections: 6, depth: 16, frozenClock: true },
    bindings: { API: api.url.origin },
  });
  try {
    await workerd.json("/");
    await until("all are reported", () => heard.length >= 100);
    expect(new Set(heard).size).toBe(100);
  } finally {
    await workerd.stop();
  }
});
