// needs: redis, postgres
/** A key with a high rate makes up for a claim that comes a round trip late. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { claim, idsOf, job, put } from "../../adapters/conformance/steps.ts";
import { PostgresBroker } from "../../adapters/postgres/mod.ts";
import { startRedisOverHttp } from "../support/gateway.ts";
import { startPostgres } from "../support/postgres_server.ts";

const SETTINGS = { leaseMs: 600_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 };
const SERVERS = {
  Redis: startRedisOverHttp,
  async Postgres() {
    const server = await startPostgres();
    const client = server.client();
    return {
      connect: () => new PostgresBroker({ client }),
      stop: () => client.end().then(() => server.stop()),
    };
  },
};

describe.each(Object.keys(SERVERS))("on %s, a late claim", (name) => {
  let server = null;
  beforeAll(async () => {
    server = await SERVERS[name]();
  }, 120_000);
  afterAll(() => server.stop());

  // A broker reads its clock once for each claim, so these times are exact.
  test.each([
    { jobs: 50, perMs: 1_000, got: 3, nextDueMs: 6 },
    { jobs: 10, perMs: 1_000, got: 1, nextDueMs: 49 },
    { jobs: 100, perMs: 2_000, got: 3, nextDueMs: 3 },
    // These keep the period and the slack of all other brokers.
    { jobs: 9, perMs: 1_000, got: 1, nextDueMs: 98 },
    { jobs: 5, perMs: 100, got: 1, nextDueMs: 19 },
    { jobs: 3_000, perMs: 60_000, got: 45, nextDueMs: 14 },
  ])("at $jobs in $perMs ms brings $got", async ({ jobs, perMs, got, nextDueMs }) => {
    const rules = { perKey: { rate: { jobs, perMs } } };
    const queue = server.connect().queue(`rate-${jobs}`, { ...SETTINGS, rules });
    await queue.open();
    await put(queue, ...idsOf("a", 60).map((id) => job(id, { key: "a" })));
    const reply = await claim(queue, 60);
    expect([reply.deliveries.length, reply.nextDueMs]).toEqual([got, nextDueMs]);
  });
});
