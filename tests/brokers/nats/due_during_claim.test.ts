// needs: nats
/** A claim takes several round trips, so a delayed job can come due between its last pull and its reply. */
import { expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { gated } from "../../support/nats_tap.ts";

const nats = natsForFile();
const DELAY_MS = 1_500;

test.concurrent.each([1, 2, 3])(
  "a drain runs a job that comes due during its pull %d",
  async (stalled) => {
    const [mails, ran] = [queue(nats.name()), []];
    const queues = [mails.handle(({ body }) => void ran.push(body))];
    await using stack = new AsyncDisposableStack();
    function appWith(openWebSocket) {
      const broker = () => new NatsBroker({ url: nats.server.url, openWebSocket });
      return stack.adopt(createJobs({ queues, broker, requestTimeout: "20s", log() {} }), (app) =>
        app.close(),
      );
    }
    const producer = appWith(undefined);
    await producer.drain();
    await producer.enqueue(mails, "hello", { delay: DELAY_MS });

    let pulls = 0;
    const slow = gated(async (text) => {
      if (text.includes("CONSUMER.MSG.NEXT") && ++pulls === stalled) await Bun.sleep(DELAY_MS + 200);
    });
    expect(await appWith(slow).drain({ budget: { maxTime: "50s" } })).toMatchObject({
      stopped: "empty",
      left: 0,
    });
    expect(ran).toEqual(["hello"]);
  },
  60_000,
);
