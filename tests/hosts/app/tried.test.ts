// needs: redis, nats
/** A dead letter says for how long it was tried. The handlers move the app's clock, so the spans are known. */
import { afterAll, beforeEach, describe, expect, spyOn, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { until } from "../../support/until.ts";
import { scratchJobs } from "./scratch.ts";

const [redis, nats] = await Promise.all([startRedisOverHttp({ persist: true }), startNats()]);
afterAll(() => Promise.all([redis.stop(), nats.stop()]));
const { create } = scratchJobs();

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const realNow = Date.now;
let aheadMs = 0;
const clock = spyOn(Date, "now").mockImplementation(() => realNow() + aheadMs);
beforeEach(() => {
  aheadMs = 0;
});
afterAll(() => clock.mockRestore());

const minutesOf = ({ triedMs }) => Math.floor(triedMs / MINUTE);

describe.each([
  ["Redis", redis.gateway.url],
  ["NATS", nats.url],
])("on %s", (name, broker) => {
  let count = 0;

  function app(maxAttempts, handler) {
    if (name === "Redis") process.env.EDDY_BROKER_TOKEN = redis.gateway.token;
    const mails = queue(`mails${++count}`).handle(handler, { maxAttempts, backoff: { base: 1, max: 1 } });
    const lines = [];
    const log = (_, message, fields) => message === "The job is now a dead letter" && lines.push(fields);
    const jobs = create({ queues: [mails], broker, log });
    const route = jobs.dashboard({ authorize: () => true });
    const listed = async (state) =>
      (await (await route(new Request(`http://localhost/v1/queues/mails${count}/${state}`))).json()).jobs;
    const dies = async () => {
      const before = lines.length;
      await until("the job is dead", () => jobs.drain().then(() => lines.length > before));
      return { line: lines.at(-1), job: (await listed("dead"))[0] };
    };
    return { jobs, mails, listed, dies };
  }

  test("the span leaves out a delay and a backlog, and starts again after a redrive", async () => {
    let gapMs = MINUTE;
    const { jobs, mails, listed, dies } = app(3, (job) => {
      if (job.attempt > 1) aheadMs += gapMs;
      throw new Error("503");
    });
    const { id } = await jobs.enqueue(mails, 1, { delay: 50 });
    aheadMs += 5 * HOUR;
    const first = await dies();
    expect(first.line).toMatchObject({
      error: "Error: 503",
      tried: expect.stringMatching(/^3 attempts in 2m(\d+s)?$/),
    });
    expect([minutesOf(first.job), first.job.error]).toEqual([2, "Error: 503"]);
    expect((await jobs.find(mails, id)).triedMs).toBe(first.job.triedMs);

    aheadMs += 5 * HOUR;
    gapMs = HOUR;
    await jobs.redrive(mails);
    expect((await listed("ready")).map((job) => job.triedMs)).toEqual([undefined]);
    const second = await dies();
    expect(second.line.tried).toBe("3 attempts in 2h");
    expect(minutesOf(second.job)).toBe(120);
  });

  test("the span covers more attempts than a job keeps failures, and retries that a handler asks for", async () => {
    const { jobs, mails, dies } = app(14, (job) => {
      if (job.attempt > 1) aheadMs += MINUTE;
      if (job.attempt === 1) throw new Error("503");
      job.retry({ delay: 0 });
    });
    await jobs.enqueue(mails, 1);
    expect(minutesOf((await dies()).job)).toBe(13);
  });

  test("a dead letter with attempts left has no span, also if it had one before its redrive", async () => {
    let givesUp = false;
    const { jobs, mails, dies } = app(3, (job) => {
      if (givesUp && job.attempt === 2) return job.deadLetter("No such address");
      throw new Error("503");
    });
    await jobs.enqueue(mails, 1);
    expect((await dies()).job.triedMs).toBeNumber();
    givesUp = true;
    await jobs.redrive(mails);
    const { line, job } = await dies();
    expect([line.tried, line.fix, job.triedMs]).toEqual([undefined, undefined, undefined]);
  });
});
