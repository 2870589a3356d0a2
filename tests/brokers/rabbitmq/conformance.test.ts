/** The RabbitMQ adapter, against a real server. */
import { startRabbitMq } from "../../support/rabbitmq_server.ts";
import { EXPECTED, passRabbitMqTime, rabbitMqHarness } from "../conformance/harnesses.ts";
import { conformance } from "../conformance/run.ts";

// On a busy machine it takes longer to start than a case may take.
const server = await startRabbitMq();

conformance(
  rabbitMqHarness(async () => ({
    connect: () => server.connect(),
    passMs: passRabbitMqTime,
    stop: () => server.stop(),
  })),
  EXPECTED.rabbitmq,
);
