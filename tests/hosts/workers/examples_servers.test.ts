// needs: redis, nats, postgres
/** Runs the examples for Workers whose broker is a server. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import type { DoctorReport } from "../../../src/doctor/doctor.ts";
import { checksWith } from "../../core/producer/doctor/examine.ts";
import { type RedisOverHttp, startRedisOverHttp } from "../../support/gateway.ts";
import { type NatsServer, startNats } from "../../support/nats_server.ts";
import { type PostgresServer, startPostgres } from "../../support/postgres_server.ts";
import { Workerd } from "../../support/workerd.ts";
import { enqueueMails, HEADERS, MAIL, ROOT, TOKEN, untilEmpty } from "./example_mails.ts";

/** The tests for a Worker with a cron and an object that drains, for any broker. */
function worksOffMails(running: () => Workerd): void {
  test("enqueues jobs by HTTP, and runs them without a cron", async () => {
    await enqueueMails(running(), 30);
    await untilEmpty(running());
    for (const record of await running().records()) expect(record).toMatchObject({ refused: 0, error: null });
  });

  test("passes the doctor's checks", async () => {
    const init = { method: "POST", headers: { authorization: `Bearer ${TOKEN}` } };
    const { findings } = await running().json<DoctorReport>("/v1/doctor", init);
    expect(findings.filter(({ status }) => status === "failed")).toEqual([]);
    expect(checksWith("ok", findings)).toContainValues(["round-trip", "clean-up"]);
    // That check sends requests until one is refused.
    for (const { kind, refused } of await running().records())
      expect(refused).toBe(kind === "eddyCheckRenewal" ? 1 : 0);
  });

  test("its cron runs next to the object", async () => {
    await enqueueMails(running(), 10);
    expect(await running().scheduled()).toBe("ok");
    await untilEmpty(running());
    for (const record of await running().records()) expect(record).toMatchObject({ refused: 0, error: null });
  });
}

describe("examples/workers_redis", () => {
  let redis: RedisOverHttp;
  let workerd: Workerd;

  beforeAll(async () => {
    redis = await startRedisOverHttp();
    workerd = await Workerd.start({
      entry: join(ROOT, "examples/workers_redis/worker.ts"),
      bindings: {
        EDDY_BROKER: redis.gateway.url,
        EDDY_BROKER_TOKEN: redis.gateway.token,
        EDDY_TOKEN: TOKEN,
      },
      objects: { EDDY_DRAINS: "EddyQueue" },
      rules: { requests: 50, connections: 6, frozenClock: true },
    });
  });
  afterAll(async () => {
    await workerd?.stop();
    await redis?.stop();
  });

  worksOffMails(() => workerd);

  test("rejects an invalid body, and a caller without the token", async () => {
    const wrong = await workerd.fetch("/v1/queues/emails/jobs", {
      method: "POST",
      headers: HEADERS,
      body: "{}",
    });
    expect(wrong.status).toBe(422);
    const stranger = await workerd.fetch("/v1/queues/emails/jobs", { method: "POST", body: MAIL });
    expect(stranger.status).toBe(401);
    expect((await workerd.fetch("/health")).status).toBe(200);
  });
});

describe("examples/workers_nats", () => {
  let nats: NatsServer;
  let workerd: Workerd;

  beforeAll(async () => {
    nats = await startNats({ config: 'authorization { token: "nats-token" }' });
    workerd = await Workerd.start({
      entry: join(ROOT, "examples/workers_nats/worker.ts"),
      bindings: { EDDY_BROKER: nats.url, EDDY_BROKER_TOKEN: "nats-token", EDDY_TOKEN: TOKEN },
      objects: { EDDY_DRAINS: "EddyQueue" },
      flags: ["nodejs_compat"],
      rules: { requests: 50, connections: 6, frozenClock: true },
    });
  });
  afterAll(async () => {
    await workerd?.stop();
    await nats?.stop();
  });

  worksOffMails(() => workerd);
});

describe("examples/workers_postgres", () => {
  let postgres: PostgresServer;
  let workerd: Workerd;

  beforeAll(async () => {
    postgres = await startPostgres();
    workerd = await Workerd.start({
      entry: join(ROOT, "examples/workers_postgres/worker.ts"),
      bindings: { EDDY_TOKEN: TOKEN },
      // Miniflare refuses an address without a password.
      hyperdrives: { HYPERDRIVE: postgres.url.replace("postgres@", "postgres:any@") },
      objects: { EDDY_DRAINS: "EddyQueue" },
      flags: ["nodejs_compat"],
      rules: { requests: 50, connections: 6, frozenClock: true },
    });
  });
  afterAll(async () => {
    await workerd?.stop();
    await postgres?.stop();
  });

  worksOffMails(() => workerd);
});
