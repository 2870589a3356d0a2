import { expect, test } from "bun:test";
import { afterForgetting } from "../../support/forgotten.ts";
import { startRabbitMq } from "../../support/rabbitmq_server.ts";

test("if a gateway silently forgets the connection, only the first enqueue fails", async () => {
  const server = await startRabbitMq();
  try {
    // RabbitMQ cannot recognise a repeated request, so there is no second try.
    expect((await afterForgetting(server.url)).tries).toEqual(["failed after 1", 1, 1, 1, 1, 1]);
  } finally {
    await server.stop();
  }
}, 120_000);
