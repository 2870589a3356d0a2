/** Imports Eddy inside a request, serves 1,000 more, and prints what their jobs saw. */
import { AsyncLocalStorage } from "node:async_hooks";
import process from "node:process";
import { setTimeout } from "node:timers/promises";

const tenant = new AsyncLocalStorage<string>();
await tenant.run("first", async () => {
  const { createJobs } = await import("../../../runtimes/app/mod.ts");
  const { tenantApp } = await import("./tenants.ts");
  const { jobs, seen, request } = tenantApp(tenant, (options) =>
    createJobs({ ...options, broker: "memory:" }),
  );
  tenant.enterWith("entered");
  const mode = process.argv[2];
  if (mode === "start") await jobs.start();
  if (mode === "testJobs") {
    const { testJobs } = await import("../../../runtimes/testing.ts");
    const { queue } = await import("../../../src/mod.ts");
    const worker = testJobs(jobs);
    for (let index = 0; index < 1_000; index++)
      await worker.enqueue(queue<string>(index < 3 ? "flow" : "plain"), `tenant ${index % 50}`);
    await worker.run();
  } else {
    await Promise.all(
      Array.from({ length: 1_000 }, (_, index) =>
        request(index, () => mode === "drain" && jobs.drainInBackground()),
      ),
    );
    while (seen.ended < 1_000) await Promise.all([setTimeout(10), mode === "drain" && jobs.drain()]);
  }
  await jobs.close();
  console.log(JSON.stringify(seen));
});
