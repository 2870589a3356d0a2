/** A broker that closes during a claim releases each job once. A drain that runs out of time ends like that. */
import { afterAll, afterEach, beforeAll, expect, mock, setDefaultTimeout, spyOn, test } from "bun:test";
import { existsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { AMQPChannel } from "@cloudamqp/amqp-client";
import { claim, drain, idsOf, put } from "../../../adapters/conformance/steps.ts";
import type { QueueSettings } from "../../../src/broker.ts";
import { eventually } from "../../support/eventually.ts";
import { type RabbitMqServer, startRabbitMq } from "../../support/rabbitmq_server.ts";

// Waits for a server that starts slowly on a busy machine.
setDefaultTimeout(120_000);

const SETTINGS: QueueSettings = { leaseMs: 120_000, requestTimeoutMs: 60_000, dedupeWindowMs: 0 };
const IDS = idsOf("a", 200);

let server: RabbitMqServer;
beforeAll(async () => {
  server = await startRabbitMq();
});
afterEach(() => mock.restore());
afterAll(() => server.stop());

/** Closes a broker when its claim of all jobs has asked for so many. Returns how many it asked for in all. */
async function closeDuringClaim(name: string, afterGets: number): Promise<number> {
  const broker = server.connect();
  const queue = broker.queue(name, SETTINGS);
  await queue.open();
  await put(queue, ...IDS);
  const { basicGet } = AMQPChannel.prototype;
  let gets = 0;
  spyOn(AMQPChannel.prototype, "basicGet").mockImplementation(function (this: AMQPChannel, ...args) {
    if (++gets === afterGets) void broker.close();
    return basicGet.apply(this, args);
  });
  await expect(claim(queue, IDS.length)).rejects.toThrow("the broker is closed");
  await broker.close();
  return gets;
}

/** Stops the server's disk for half a second before the next ack. The channel then holds acks back. */
async function stallBeforeAck(): Promise<void> {
  // `rabbitmqctl` starts too slowly for that moment, so the server waits for a file and removes it.
  const file = join(tmpdir(), `eddy-stall-${crypto.randomUUID()}`);
  const stall = `sys:suspend(ra_log_wal), file:delete("${file}"), timer:sleep(500), sys:resume(ra_log_wal)`;
  await server.control(
    "eval",
    `spawn(fun Wait() -> case filelib:is_file("${file}") of true -> ${stall}; _ -> timer:sleep(5), Wait() end end).`,
  );
  const { basicAck } = AMQPChannel.prototype;
  spyOn(AMQPChannel.prototype, "basicAck").mockImplementationOnce(async function (
    this: AMQPChannel,
    ...args
  ) {
    await Bun.write(file, "");
    await eventually(
      () => existsSync(file),
      (exists) => !exists,
    );
    return basicAck.apply(this, args);
  });
}

test("no job is doubled or loses an attempt while the server's disk is slow", async () => {
  await stallBeforeAck();
  await closeDuringClaim("late", IDS.length);
  const broker = server.connect();
  const queue = broker.queue("late", SETTINGS);
  await queue.open();
  const deliveries = await drain(queue);
  await broker.close();
  expect(deliveries.map(({ id, attempt }) => `${id}:${attempt}`).sort()).toEqual(
    IDS.map((id) => `${id}:1`).sort(),
  );
});

test("the claim takes no more jobs after those that it has asked for", async () => {
  expect(await closeDuringClaim("early", 1)).toBe(16);
});
