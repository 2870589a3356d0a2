// needs: rabbitmq, release
import { startRabbitMq } from "../../support/rabbitmq_server.ts";
import { registerBroker } from "./register.ts";

registerBroker("rabbitmq", async (stack) => {
  const rabbitMq = stack.adopt(await startRabbitMq(), (one) => one.stop());
  return { EDDY_TEST_RABBITMQ: rabbitMq.url };
});
