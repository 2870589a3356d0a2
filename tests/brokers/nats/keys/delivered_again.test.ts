/** A server that forgets a delivery, as after a change of leader, can bring it again within one claim. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { gated } from "../../../support/nats_tap.ts";
import { appOn, untilEmpty } from "./apps.ts";

setDefaultTimeout(60_000);

const nats = natsForFile();

test.each([
  ["without keys", undefined, [undefined, undefined, undefined]],
  ["with keys", undefined, ["a", "a", "b"]],
  ["with ordered keys", { perKey: { ordered: true } }, ["a", "b", "c"]],
])("a job that comes twice in one claim runs once, %s", async (_, limits, keys) => {
  const ran = [];
  const work = queue(nats.name());
  let reply: string | undefined;
  let hasReturned = false;
  // Before the claim's next pull from that consumer, its first job returns to the server.
  const open = gated(async (text) => {
    if (reply === undefined || hasReturned || !/MSG\.NEXT\.\S+\.eddy_normal /.test(text)) return;
    hasReturned = true;
    await nats.operator.publish(reply, "-NAK");
  });
  const openWebSocket = (url) => {
    const socket = open(url);
    socket.addEventListener("message", ({ data }) => {
      reply ??= /\$JS\.ACK\.\S+\.eddy_normal\.\S+/.exec(new TextDecoder().decode(data))?.[0];
    });
    return socket;
  };
  const handler = work.handle((job) => void ran.push(job.body), { limits, concurrency: 10, prefetch: 10 });
  const jobs = appOn(nats.connect({ openWebSocket }), handler);
  try {
    await jobs.drain();
    await jobs.enqueueMany(
      work,
      keys.map((key, body) => ({ body, key, priority: body === 2 ? "low" : "normal" })),
    );
    await jobs.drain();
    expect(hasReturned).toBe(true);
    expect(ran.sort()).toEqual([0, 1, 2]);
    expect(await untilEmpty(jobs, work.name)).toMatchObject({ failed: 0 });
  } finally {
    await jobs.close();
  }
});
