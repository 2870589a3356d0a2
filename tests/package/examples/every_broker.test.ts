// needs: redis, nats, postgres, rabbitmq
/**
 * Runs the same worker file, unchanged, on every broker that the commands know. `runtimes/cloudflare` has tests
 * that run it in Durable Objects and on Cloudflare Queues.
 */
import { afterAll, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { startPostgres } from "../../support/postgres_server.ts";
import { startRabbitMq } from "../../support/rabbitmq_server.ts";
import { eddy, scratch } from "../../surfaces/cli/process.ts";

// RabbitMQ starts slowly.
setDefaultTimeout(180_000);

const WORKER = join(import.meta.dir, "../../../examples/worker.ts");
const folder = await scratch();
afterAll(() => folder[Symbol.asyncDispose]());

interface Started {
  readonly url: string;
  stop(): Promise<unknown>;
}

const BROKERS: Readonly<Record<string, () => Promise<Started>>> = {
  sqlite: async () => ({ url: `sqlite:${folder.file("jobs.sqlite")}`, stop: async () => {} }),
  redis: async () => {
    const { gateway, stop } = await startRedisOverHttp();
    return { url: gateway.url, stop };
  },
  postgres: () => startPostgres(),
  nats: () => startNats(),
  rabbitmq: () => startRabbitMq(),
};

for (const [name, start] of Object.entries(BROKERS)) {
  test(`examples/worker.ts runs jobs on ${name}`, async () => {
    const broker = await start();
    try {
      const env = { EDDY_BROKER: broker.url, EDDY_BROKER_TOKEN: "test-token" };
      const mails = ["ada", "bob", "eve"].map((user) =>
        JSON.stringify({ to: `${user}@example.com`, subject: "Hello" }),
      );
      const enqueue = ["enqueue", "emails", "--worker", WORKER];
      expect(await eddy(enqueue, { env, input: mails.join("\n") })).toMatchObject({ code: 0 });
      const drained = await eddy(["drain", WORKER], { env });
      expect(drained).toMatchObject({ code: 0 });
      expect(drained.err.match(/E-mail sent/g)).toHaveLength(3);
    } finally {
      await broker.stop();
    }
  });
}
