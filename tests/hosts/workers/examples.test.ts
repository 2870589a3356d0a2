/** Runs the examples for Workers in workerd, as they would be deployed. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { Workerd } from "../../support/workerd.ts";
import { enqueueMails, ROOT, TOKEN, untilEmpty } from "./example_mails.ts";

describe("a Worker with only an object", () => {
  let workerd: Workerd;

  const startWith = (token: string) =>
    Workerd.start({
      entry: join(import.meta.dir, "object_only_worker.ts"),
      bindings: token === "" ? {} : { EDDY_TOKEN: token },
      objects: { EDDY_QUEUE: "EddyQueue" },
      rules: { requests: 50, connections: 6, frozenClock: true },
    });
  beforeAll(async () => {
    workerd = await startWith(TOKEN);
  });
  afterAll(async () => {
    await workerd?.stop();
  });

  test("enqueues jobs by HTTP, and runs them without another trigger", async () => {
    await enqueueMails(workerd, 100);
    await untilEmpty(workerd);
    for (const record of await workerd.records()) expect(record).toMatchObject({ refused: 0, error: null });
  });

  test("without its secret rejects everybody, and says what to set", async () => {
    const open = await startWith("");
    try {
      const response = await open.fetch("/v1/queues", { headers: { authorization: "Bearer undefined" } });
      expect(response.status).toBe(503);
      expect(await response.json()).toMatchObject({ code: "not-configured" });
    } finally {
      await open.stop();
    }
  });
});

describe("a Worker with Cloudflare Queues", () => {
  test("enqueues jobs by HTTP, and runs those that the queue delivers", async () => {
    const sent = Promise.withResolvers<void>();
    let output = "";
    const workerd = await Workerd.start({
      entry: join(ROOT, "examples/workers_queues/worker.ts"),
      bindings: { EDDY_TOKEN: TOKEN },
      queues: { EMAILS: "emails", DEAD_EMAILS: "dead-emails" },
      consumes: { emails: { maxBatchSize: 10, maxBatchTimeout: 0, maxRetries: 39 } },
      rules: { requests: 50, connections: 6, frozenClock: true },
      output: (text) => {
        output += text;
        if (output.split("E-mail sent").length > 30) sent.resolve();
      },
    });
    try {
      await enqueueMails(workerd, 30);
      await sent.promise;
    } finally {
      await workerd.stop();
    }
  });
});
