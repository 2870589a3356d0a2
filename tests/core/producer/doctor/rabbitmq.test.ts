import { afterAll, beforeAll, expect, spyOn, test } from "bun:test";
import { AMQPClient } from "@cloudamqp/amqp-client";
import { RabbitMqBroker } from "../../../../adapters/rabbitmq/mod.ts";
import { type RabbitMqServer, startRabbitMq } from "../../../support/rabbitmq_server.ts";
import { checksWith, examine, expectProblems, runDoctor } from "./examine.ts";

let server: RabbitMqServer;
beforeAll(async () => {
  server = await startRabbitMq();
}, 180_000);
afterAll(() => server.stop());

test("checks what RabbitMQ can do, says what it cannot, and deletes its queues", async () => {
  const broker = new RabbitMqBroker({ url: server.url });
  const named = spyOn(broker, "queue");
  const findings = await examine(broker).finally(() => broker.close());
  expectProblems(findings);
  expect(checksWith("ok", findings)).toEqual(["round-trip", "renewals", "dead-letters", "burst", "clean-up"]);
  expect(checksWith("skipped", findings)).toEqual([
    "settings",
    "repeats",
    "wake-ups",
    "pause",
    "delays",
    "keys",
    "order",
    "unique",
    "rates",
    "workflows",
    "backlog",
  ]);
  const made = named.mock.calls.flatMap(([name]) => [name, `${name}.dead`]);
  const client = await new AMQPClient(server.url).connect();
  for (const queue of [...made, "eddy.due.lost"]) {
    const channel = await client.channel();
    expect(await channel.queueDeclare(queue, { passive: true }).catch(String)).toContain("NOT_FOUND");
  }
  await client.close();
});

test("a wrong password is reported, but not shown", async () => {
  const { code, out, findings } = await runDoctor(["--broker", server.url.replace(":guest@", ":secret@")]);
  expectProblems(findings, /^failed connection: .*Check the name and the password/);
  expect([code, out.includes("secret")]).toEqual([1, false]);
});
