/** Drains remove ended records as fast as producers leave them, within their budget. */
import { describe, expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { eventually } from "../../support/eventually.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { aged, kindsIn } from "../../support/nats_state.ts";
import { sized } from "../../support/sized.ts";
import { appOn } from "./keys/apps.ts";

/** A socket to a server 30 ms away. The messages that are stored by now seem a year old. */
function laterAndAway(url) {
  const socket = aged(url);
  const send = socket.send.bind(socket);
  socket.send = (data) =>
    void setTimeout((frame) => socket.readyState === WebSocket.OPEN && send(frame), 30, data.slice());
  return socket;
}

describe.each(["2.10", "newest"])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });
  const recordsOf = async (name) => (await kindsIn(nats, name)).filter((kind) => kind === "job").length;

  test("a cron removes the last starts of idle keys", async () => {
    const name = nats.name();
    const handler = queue(name).handle(() => {}, { limits: { perKey: { rate: { jobs: 1, per: 1 } } } });
    const app = appOn(nats.connect(), handler);
    await app.enqueueMany(
      handler,
      [..."abc"].map((key) => ({ body: 0, key })),
    );
    await app.drain();
    expect(await kindsIn(nats, name)).toContain("start");
    const afterCron = async () => {
      await appOn(nats.connect({ openWebSocket: laterAndAway }), handler).drain();
      return kindsIn(nats, name);
    };
    await eventually(afterCron, (kinds) => kinds.join() === "shared");
  });

  test("crons keep up with 300 debounced enqueues each", async () => {
    const name = nats.name();
    const handler = queue(name).handle(() => {});
    const producer = appOn(nats.connect());
    const changes = Array.from({ length: 30 }, (_, n) => ({
      body: n,
      id: `page-${n}`,
      unique: "latest",
      delay: "1h",
    }));
    const change = async () => {
      for (let round = 0; round < 10; round += 1) await producer.enqueueMany(handler, changes);
    };
    for (let left = sized(1, 5); left > 0; left -= 1) {
      await change();
      const cron = appOn(nats.connect({ openWebSocket: laterAndAway }), handler);
      expect(await cron.drain({ budget: { maxTime: "50s" } })).toMatchObject({ jobs: 0, stopped: "empty" });
      await cron.close();
      expect(await recordsOf(name)).toBe(30);
    }

    await change();
    const short = appOn(nats.connect({ openWebSocket: laterAndAway }), handler);
    await short.counts(handler);
    await short.drain({ budget: { maxTime: "2s" } });
    expect(await recordsOf(name)).toBeGreaterThan(30);
  });
});
