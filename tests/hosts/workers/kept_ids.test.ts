// needs: nats
/** On Workers, a finished job keeps its id through a restart of NATS. */
import { expect, test } from "bun:test";
import { until } from "../../support/until.ts";
import { BROKERS, deploy } from "./drains_app.ts";

test.each(["a cron", "EDDY_DRAINS"])("with %s", async (drainer) => {
  await using nats = await BROKERS.NATS();
  const env = { EDDY_BROKER: nats.server.url };
  await using app = await deploy(
    { env },
    { vars: { ONE_QUEUE: "1" }, ...(drainer === "a cron" && { objects: {} }) },
  );
  const enqueue = () => app.call("enqueue", "mails", { name: "receipt" }, { id: "receipt" });
  expect(await enqueue()).toMatchObject({ duplicate: false });
  if (drainer === "a cron") await app.workerd.scheduled();
  await app.saw("receipt");
  await until("it is acked", async () => (await app.call("counts", "mails")).running === 0);
  await nats.server.shutDown();
  await nats.server.restart();
  expect(await enqueue()).toMatchObject({ duplicate: true });
});
