/** Closing a broker whose Postgres hangs. */
import { afterAll, expect, test } from "bun:test";
import { defaultSettings } from "../../../src/define/queue.ts";
import { startPostgres } from "../../support/postgres_server.ts";

const server = await startPostgres();
afterAll(async () => {
  await server.thaw();
  await server.stop();
});

test("close ends although a request and the end of listening get no answer", async () => {
  const broker = server.connect();
  const queue = broker.queue("mail", defaultSettings({ dedupeWindowMs: 0 }));
  await queue.open();
  await queue.watch!(
    () => {},
    () => {},
  );
  await server.freeze();
  const unanswered = queue.sizes!().catch((error) => error);
  await broker.close();
  expect(await unanswered).toMatchObject({ code: expect.stringMatching(/^broker-/) });
}, 30_000);
