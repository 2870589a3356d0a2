/** The permissions in the documentation cover the long ack subject, which `js_ack_fc_v2` turns on. */
import { afterAll, expect, test } from "bun:test";
import { ACK, leaseId, put, settle } from "../../../adapters/conformance/steps.ts";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { LONG } from "../../support/nats_fixture.ts";
import { BLOCKS, entriesOf, granted, WHOLE_BLOCKS } from "../../support/nats_rights.ts";
import { startNats } from "../../support/nats_server.ts";
import { Operator } from "../../support/nats_tap.ts";

/** Each user has a queue and a source of its own name. Each list lacks the long form, or has it. */
const USERS = {
  both: [WHOLE_BLOCKS[0], WHOLE_BLOCKS[1]],
  shortOwn: [BLOCKS[0], WHOLE_BLOCKS[1]],
  shortSource: [WHOLE_BLOCKS[0], BLOCKS[1]],
};
const users = Object.entries(USERS).map(([name, blocks]) => {
  const rights = granted(blocks.flatMap((block = "") => entriesOf(block)));
  return `{ user: "${name}", password: "p", ${rights.replace(/emails|orders|ORDERS/g, name)} }`;
});
const server = await startNats({
  version: "newest",
  config: `feature_flags { js_ack_fc_v2: true }
    authorization { users: [ { user: "all", password: "p" }\n${users.join("\n")} ] }`,
});
afterAll(() => server.stop());

/** Acks one job of the queue and one of its source. */
async function ackBoth(user: keyof typeof USERS): Promise<readonly string[]> {
  const operator = await Operator.connect(server.url, { user: "all", pass: "p" });
  const sources = { [user]: { stream: user, consumer: "eddy" } };
  const broker = new NatsBroker({ url: server.url, user, password: "p", sources });
  try {
    await operator.api(`STREAM.CREATE.${user}`, { name: user, subjects: [user], retention: "workqueue" });
    await operator.api(`CONSUMER.DURABLE.CREATE.${user}.eddy`, {
      stream_name: user,
      config: { durable_name: "eddy", ack_policy: "explicit", ack_wait: LONG.leaseMs * 1e6 },
    });
    await operator.publish(user, "foreign");
    const queue = broker.queue(user, LONG);
    await queue.open();
    await put(queue, "own");
    const results: string[] = [];
    while (results.length < 2) {
      const { deliveries } = await queue.claim({ leaseId: leaseId(), max: 2, waitMs: 1_000 });
      if (deliveries.length > 0) results.push(...(await settle(queue, deliveries, ACK)));
    }
    return results;
  } finally {
    await broker.close();
    await operator.close();
  }
}

test("with both forms, acks are accepted", async () => {
  expect(await ackBoth("both")).toEqual(["done", "done"]);
});

test.each(["shortOwn", "shortSource"] as const)("%s: the short form alone is refused", async (user) => {
  await expect(ackBoth(user)).rejects.toThrow(
    new RegExp(String.raw`permit this user to publish \$JS\.ACK\.\S+\.\S+\.\w*${user}\.[\w-]+\.>\. `),
  );
});
