// needs: postgres, history
/** Ids that two keys want, with transactions and with the schema of the last release. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { ACK, job, settle, take } from "../../../adapters/conformance/steps.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { unpack } from "../../upgrades/stored/releases.ts";

const SETTINGS = { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 600_000 };

let server: PostgresServer;
let sql: ReturnType<PostgresServer["client"]>;
beforeAll(async () => {
  server = await startPostgres();
  sql = server.client();
});
afterAll(async () => {
  await sql.end();
  await server.stop();
});

const offer = async (queue, id: string, key: string, more = {}) =>
  (await queue.enqueue(crypto.randomUUID(), [{ ...job(id), dedupe: true, key, ...more }]))[0];

test("a job of format 10 holds its id for its key, and an id that ended there makes plain duplicates", async () => {
  using release = unpack("8689419b");
  const { PostgresBroker: OldBroker } = await import(join(release.root, "adapters/postgres/mod.ts"));
  const old = new OldBroker({ client: sql }).queue("upgraded", SETTINGS);
  await old.open();
  await offer(old, "ended", "north");
  await settle(old, await take(old, 1), ACK);
  await offer(old, "waits", "north");

  const queue = new PostgresBroker({ client: sql }).queue("upgraded", SETTINGS);
  const refused = { id: "waits", duplicate: true, isHeldByOtherKey: true };
  expect(await offer(queue, "ended", "south")).toEqual({ id: "ended", duplicate: true });
  expect(await offer(queue, "waits", "south")).toEqual(refused);
  await settle(old, await take(old, 1), ACK);
  expect(await offer(queue, "waits", "south")).toEqual(refused);
});

test.each([undefined, "untilStarted", "latest"])(
  "of keys that enqueue one id at once with unique: %s, one gets it and all others hear that",
  async (unique) => {
    const queue = new PostgresBroker({ client: sql }).queue(crypto.randomUUID(), SETTINGS);
    await queue.open();
    for (let n = 0; n < 20; n++) {
      const answers = await Promise.all(["a", "b", "c"].map((key) => offer(queue, `${n}`, key, { unique })));
      expect(answers.filter(({ duplicate }) => !duplicate)).toHaveLength(1);
      expect(answers.filter(({ isHeldByOtherKey }) => isHeldByOtherKey)).toHaveLength(2);
    }
    expect((await queue.sizes()).ready).toBe(20);
  },
);

test("a transaction's job with untilStarted that was refused is not added after the commit", async () => {
  const broker = new PostgresBroker({ client: sql });
  const queue = broker.queue("within", SETTINGS);
  await queue.open();
  await offer(queue, "one", "north", { unique: "untilStarted" });
  const answer = await sql.begin((transaction) =>
    offer(broker.within(transaction).queue("within", SETTINGS), "one", "south", { unique: "untilStarted" }),
  );
  expect(answer.isHeldByOtherKey).toBe(true);
  expect((await take(queue, 9)).map(({ key }) => key)).toEqual(["north"]);
});
