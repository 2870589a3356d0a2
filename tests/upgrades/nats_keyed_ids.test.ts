// needs: nats, history
/** The programs of 0.11.0 store no key with an ended job's id. Such an id stays taken, as a plain duplicate. */
import { afterAll, expect, test } from "bun:test";
import { ACK, DEAD, drain, job, put, settle, take } from "../../adapters/conformance/steps.ts";
import { LONG, natsForFile } from "../support/nats_fixture.ts";
import { forgetMessageIds, sweep } from "../support/nats_state.ts";
import { unpack } from "./stored/releases.ts";

const release = unpack("8689419b");
afterAll(() => release[Symbol.dispose]());
const { NatsBroker: OlderBroker } = await import(`${release.root}/adapters/nats/mod.ts`);

const nats = natsForFile();
const ENDS = {
  done: ACK,
  kept: { kind: "ack", keep: { forMs: 60_000, most: 10 } },
  failed: DEAD,
};
const IDS = [...Object.keys(ENDS), "waiting"];
const of = (key) => (id) => job(id, { dedupe: true, key });

test.each([
  ["today's code", "0.11.0", ["kept", "failed", "waiting"]],
  ["0.11.0", "today's code", IDS],
  ["0.11.0", "0.11.0", ["kept", "failed", "waiting"]],
])("with a producer of %s and a worker of %s, the ids %j know their key", async (...row) => {
  await using stack = new AsyncDisposableStack();
  const today = await nats.open(nats.name());
  const broker = stack.adopt(new OlderBroker({ url: nats.server.url, keepIds: true }), (one) => one.close());
  const older = broker.queue(today.name, LONG);
  await older.open();
  const [producer, worker] = row.slice(0, 2).map((kind) => (kind === "0.11.0" ? older : today));
  for (const [id, verdict] of Object.entries(ENDS)) {
    await put(producer, of("north")(id));
    await settle(worker, await take(worker), verdict);
  }
  await put(producer, of("north")("waiting"));
  await sweep(nats, today.name);
  await forgetMessageIds(nats, today.name);

  const answers = await put(today, ...IDS.map(of("south")));
  expect(answers.filter(({ duplicate }) => duplicate).map(({ id }) => id)).toEqual(IDS);
  expect(answers.filter(({ isHeldByOtherKey }) => isHeldByOtherKey).map(({ id }) => id)).toEqual(row[2]);
  expect(await drain(worker)).toMatchObject([{ id: "waiting", key: "north" }]);
});
