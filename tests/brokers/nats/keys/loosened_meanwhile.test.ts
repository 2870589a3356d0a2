// needs: nats
/** One client delays a job for its key's rate, while another makes it ready. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { queue } from "../../../../runtimes/app/mod.ts";
import { natsForFile } from "../../../support/nats_fixture.ts";
import { gated } from "../../../support/nats_tap.ts";
import { until } from "../../../support/until.ts";
import { appOn } from "./apps.ts";

setDefaultTimeout(120_000);

const nats = natsForFile();
const DELAY = /HPUB \S+\.paced=/;
const per = (time) => ({ rate: { jobs: 1, per: time } });

/** Returns an app whose key has just used its start of the day. */
async function scene() {
  const stack = new AsyncDisposableStack();
  const [calls, ran] = [queue(nats.name()), []];
  const handler = calls.handle(({ id }) => void ran.push(id));
  const jobs = stack.adopt(appOn(nats.connect(), handler), (app) => app.close());
  const enqueue = (app, id) => app.enqueue(calls, id, { id, key: "a" });
  const runs = (id) =>
    until(`${id} has run`, async () => {
      await jobs.drain({ budget: { maxWait: 0 } });
      return ran.includes(id);
    });
  await jobs.limitKey(calls, "a", per("1d"));
  await enqueue(jobs, "a1");
  await runs("a1");

  /** Stops another app's call at a frame that follows another. Returns a function that lets it end. */
  async function stalled(after, call, at = /HPUB /) {
    const [stall, resume] = [Promise.withResolvers(), Promise.withResolvers()];
    let isAfter = false;
    const openWebSocket = gated(async (text) => {
      if (isAfter && at.test(text)) {
        stall.resolve();
        await resume.promise;
      }
      isAfter ||= after.test(text);
    });
    const calling = call(stack.adopt(appOn(nats.connect({ openWebSocket })), (app) => app.close()));
    const end = async () => {
      resume.resolve();
      return await calling;
    };
    stack.defer(end);
    await stall.promise;
    return end;
  }
  return { calls, ran, jobs, enqueue, runs, stalled, [Symbol.asyncDispose]: () => stack.disposeAsync() };
}

describe.each(["goes on", "stays silent"])("if the other client %s", (fate) => {
  test.each([
    ["removed", undefined],
    ["loosened", per(1)],
  ])("a rate that is %s frees the job", async (_, limit) => {
    await using app = await scene();
    const end = await app.stalled(DELAY, (other) => app.enqueue(other, "a2"));
    await app.jobs.limitKey(app.calls, "a", limit);
    if (fate === "goes on") await end();
    await app.runs("a2");
    expect(app.ran).toEqual(["a1", "a2"]);
  });

  test("runNow lets the job pass a rate that is being loosened", async () => {
    await using app = await scene();
    await app.enqueue(app.jobs, "a2");
    const end = await app.stalled(DELAY, (other) => other.limitKey(app.calls, "a", per("1h")));
    expect(await app.jobs.runNow(app.calls, "a2")).toBe("delayed");
    if (fate === "goes on") await end();
    await app.runs("a2");
    expect(app.ran).toEqual(["a1", "a2"]);
  });
});

test("runNow lets the job pass a rate that is loosened after it has found the job", async () => {
  await using app = await scene();
  await app.enqueue(app.jobs, "a2");
  const end = await app.stalled(/MSG\.GET/, (other) => other.runNow(app.calls, "a2"));
  await app.jobs.limitKey(app.calls, "a", per("1h"));
  expect(await end()).toBe("delayed");
  await app.runs("a2");
  expect(app.ran).toEqual(["a1", "a2"]);
});

test("a job stays in sight if its rate is loosened just after runNow has noted its decision", async () => {
  await using app = await scene();
  await app.enqueue(app.jobs, "a2");
  const endLimit = await app.stalled(DELAY, (other) => other.limitKey(app.calls, "a", per("1h")));
  const endRunNow = await app.stalled(
    /HPUB /,
    (other) => other.runNow(app.calls, "a2"),
    /MSG\.GET\.EDDY_JOBS/,
  );
  await endLimit();
  expect(await endRunNow()).toBe("delayed");
  expect((await app.jobs.find(app.calls, "a2"))?.state).toBe("ready");
  await app.runs("a2");
  expect(app.ran).toEqual(["a1", "a2"]);
});
