/**
 * Registers the brokers' conformance suite with the test runner of the runtime that runs this file, Deno or
 * Node. Memory and SQLite always run. Redis, Postgres, NATS and RabbitMQ run if the environment has the
 * address of a server.
 *
 * @module
 */

import postgres from "postgres";
import { same } from "../../../adapters/conformance/assert.ts";
import { cases } from "../../../adapters/conformance/cases.ts";
import {
  applies,
  type ConformanceCase,
  checkDeclared,
  type EngineUnderTest,
  type Harness,
  runCase,
} from "../../../adapters/conformance/run_cases.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { PostgresBroker } from "../../../adapters/postgres/mod.ts";
import { RabbitMqBroker } from "../../../adapters/rabbitmq/mod.ts";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { RedisTcpBroker } from "../../../adapters/redis/tcp/mod.ts";
import { nodeSqlite } from "../../../adapters/sqlite/node_driver.ts";
import type { Platform } from "../../../src/platform.ts";
import {
  EXPECTED,
  memoryHarness,
  natsHarness,
  passRabbitMqTime,
  postgresHarness,
  rabbitMqHarness,
  redisHarness,
  sqliteHarness,
} from "../../brokers/conformance/harnesses.ts";
import { natsEngine } from "../../brokers/conformance/nats_engine.ts";
import { sampleOf } from "../../brokers/conformance/sample.ts";

/** The test runner of a runtime. */
export interface Runner {
  /** Creates a Platform of its own for each case that asks. */
  newPlatform(): Platform;
  env(name: string): string | undefined;
  /** The stride of the sample of cases. SQLite always runs all, because each runtime has its own driver. */
  readonly stride: number;
  /** Registers a test. `leavesNothing` is true if no I/O may be in flight when the test ends. */
  test(name: string, leavesNothing: boolean, run: () => Promise<void>): void;
}

interface CellOptions {
  readonly leavesNothing: boolean;
  /**
   * How many cases run at a time. More than one if a case spends most of its time waiting for a real clock.
   */
  readonly atOnce: number;
}

function registerCases(
  runner: Runner,
  harness: Harness,
  expected: number,
  { leavesNothing, atOnce }: CellOptions,
): void {
  let started: Promise<EngineUnderTest> | undefined;
  const engine = () => {
    started ??= harness.start();
    return started;
  };
  const applying = cases.filter((each) => applies(each, harness));
  const own = sampleOf(applying, harness.name === "sqlite" ? 1 : runner.stride);
  let ran = 0;
  const run = async (one: ConformanceCase) => {
    await runCase(one, harness, await engine());
    ran += 1;
  };
  const outcomes = new Map(own.map((one) => [one, Promise.withResolvers<void>()]));
  const runAhead = async (rest: Iterator<ConformanceCase>) => {
    for (let next = rest.next(); next.done !== true; next = rest.next()) {
      const outcome = outcomes.get(next.value);
      // A failure is reported by the case's own test, which may not have started yet.
      outcome?.promise.catch(() => {});
      await run(next.value).then(outcome?.resolve, outcome?.reject);
    }
  };
  runner.test(`${harness.name} > declares what it has, and no more`, leavesNothing, async () => {
    const broker = (await engine()).connect();
    checkDeclared(cases, harness, broker);
    await broker.close();
    const rest = own.values();
    if (atOnce > 1) for (let i = 0; i < atOnce; i += 1) void runAhead(rest);
  });
  for (const one of own) {
    runner.test(`${harness.name} > ${one.name}`, leavesNothing, async () => {
      await (atOnce > 1 ? outcomes.get(one)?.promise : run(one));
    });
  }
  runner.test(
    `${harness.name} > exactly ${expected} of ${cases.length} cases apply`,
    leavesNothing,
    async () => {
      await (await engine()).stop();
      same(applying.length, expected, "cases that apply");
      same(ran, own.length, "cases that ran");
    },
  );
}

/** Lets time pass for a server, whose clock is moved by the process that started it. */
async function moveClock(url: string, ms: number): Promise<void> {
  const response = await fetch(url, { method: "POST", body: String(ms) });
  same(response.status, 204, "the clock's answer");
}

/** Registers the suite for every broker that can run here. */
export function registerConformance(runner: Runner): void {
  registerCases(runner, memoryHarness, EXPECTED.memory, { leavesNothing: true, atOnce: 1 });
  registerCases(
    runner,
    sqliteHarness((file) => nodeSqlite({ file, synchronous: "normal" })),
    EXPECTED.sqlite,
    { leavesNothing: true, atOnce: 1 },
  );

  // A Redis, over HTTP if it has a token, and the address of a server that moves its clock.
  const redis = runner.env("EDDY_TEST_REDIS");
  if (redis !== undefined) {
    const { url, token, clock } = JSON.parse(redis) as { url: string; token?: string; clock: string };
    registerCases(
      runner,
      redisHarness(async () => ({
        connect: () => (token === undefined ? new RedisTcpBroker({ url }) : new RedisBroker({ url, token })),
        passMs: (ms) => moveClock(clock, ms),
        async stop() {},
      })),
      EXPECTED.redis,
      { leavesNothing: false, atOnce: 1 },
    );
  }

  const postgresServer = runner.env("EDDY_TEST_POSTGRES");
  if (postgresServer !== undefined) {
    const { url, clock } = JSON.parse(postgresServer) as { url: string; clock: string };
    registerCases(
      runner,
      postgresHarness(async () => {
        const client = postgres(url, { onnotice: () => {} });
        return {
          connect: () => new PostgresBroker({ client }),
          passMs: (ms) => moveClock(clock, ms),
          stop: () => client.end(),
        };
      }),
      EXPECTED.postgres,
      { leavesNothing: false, atOnce: 1 },
    );
  }

  const nats = runner.env("EDDY_TEST_NATS");
  if (nats !== undefined) {
    const { openWebSocket } = runner.newPlatform();
    registerCases(
      runner,
      natsHarness(async () => natsEngine((index) => new NatsBroker({ url: nats, openWebSocket, index }))),
      EXPECTED.nats,
      { leavesNothing: false, atOnce: 4 },
    );
  }

  const rabbitMq = runner.env("EDDY_TEST_RABBITMQ");
  if (rabbitMq !== undefined) {
    registerCases(
      runner,
      rabbitMqHarness(async () => ({
        connect: () => new RabbitMqBroker({ url: rabbitMq }),
        passMs: passRabbitMqTime,
        async stop() {},
      })),
      EXPECTED.rabbitmq,
      { leavesNothing: false, atOnce: 4 },
    );
  }
}
