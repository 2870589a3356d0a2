// needs: postgres
/** Signals that Postgres has accepted, and cannot deliver yet because another request has locked the queue. */
import { expect, test } from "bun:test";
import postgres from "postgres";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { startPostgres } from "../../support/postgres_server.ts";

test("find shows a cancel that waits behind an undelivered message", async () => {
  await using stack = new AsyncDisposableStack();
  const server = stack.adopt(await startPostgres(), (one) => one.stop());
  const sql = stack.adopt(postgres(server.url), (one) => one.end());
  const runs = queue("runs").workflow((run) => run.waitFor("paid"));
  const jobs = stack.adopt(createJobs({ broker: server.url, queues: [runs], log() {} }), (one) =>
    one.close(),
  );
  await jobs.enqueue(runs, null, { id: "r" });
  await jobs.drain();
  await sql.begin(async (tx) => {
    await tx`select from eddy.queues where name = 'runs' for no key update`;
    await sql`select eddy.post(null, 'child', '{"queue": "runs", "id": "r", "kind": "answer", "value": "1"}')`;
    expect(await jobs.cancel(runs, "r")).toBe("delayed");
    expect((await jobs.find(runs, "r"))?.run?.pending).toBe("cancel");
  });
  await jobs.drain();
  expect((await jobs.find(runs, "r"))?.run?.status).toBe("cancelled");
}, 60_000);
