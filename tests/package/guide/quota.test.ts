// needs: redis, nats
/** The guide's page on quotas does what it says. `bench/programs/quota.ts` runs it under load. */
import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { BROKERS } from "../../hosts/busy/deploy.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { QUOTA, vectorOf } from "./provider.ts";
import { startQuotaApp } from "./quota.ts";

setDefaultTimeout(600_000);

const HOUR_MS = 3_600_000;

describe.each(BROKERS)("%s", (broker) => {
  test.each(sized(["worker"], ["worker", "cron", "paid"]))("%s", async (runner) => {
    // A pause outlasts the test, so that the test cannot miss it.
    await using app = await startQuotaApp({ broker, runner, roundTripMs: 0 }, 300, HOUR_MS);
    const { calls, refusals } = app.provider;
    const drainUntil = (what, isMet) =>
      until(what, async () => (await isMet()) || void (runner === "cron" && (await app.cron())));
    const add = async (queue, body) => (await app.call("enqueue", queue, body)).id;
    const isPaused = async (queue) =>
      (await app.call("reports")).queues.find((one) => one.queue === queue).sizes.paused;
    async function ended(queue, id) {
      let job = {};
      await drainUntil(`a job of ${queue} ends`, async () => {
        job = await app.call("find", queue, id);
        return job.state === "done" || job.state === "dead";
      });
      return job;
    }
    const resultOf = async (queue, body) => (await ended(queue, await add(queue, body))).result;

    expect(await resultOf("summaries", "small")).toBe("Re: small");
    expect(await isPaused("summaries")).toBe(false);

    // A low quota pauses only the backlog.
    await resultOf("replies", "x".repeat(0.51 * QUOTA.tokens));
    expect(await isPaused("summaries")).toBe(true);
    expect(await resultOf("articles", "tea")).toBe("Re: Shorten Re: Write about tea");
    await app.call("resumeQueue", "summaries");

    // So does a 429, which fails no attempt.
    refusals.set("urgent", "rate_limit_exceeded");
    expect(await resultOf("replies", "urgent")).toBe("Re: urgent");
    expect([await isPaused("summaries"), await app.failures()]).toEqual([true, []]);
    // Its `Retry-After` was 0, which must not make the job spin.
    const [refused, retried] = calls.filter(({ texts }) => texts[0] === "urgent");
    expect(retried.at - refused.at).toBeGreaterThan(9_000);

    // It does fail one without credit, and in a step.
    refusals.set("unpaid", "insufficient_quota").set("Write about rum", "rate_limit_exceeded");
    expect(await resultOf("replies", "unpaid")).toBe("Re: unpaid");
    expect(await resultOf("articles", "rum")).toBe("Re: Shorten Re: Write about rum");
    await until("both are reported", async () => (await app.failures()).length >= 2);
    expect(await app.failures()).toEqual(
      ["insufficient_quota", "rate_limit_exceeded"].map((code) => expect.stringContaining(code)),
    );

    // Each run gets its own vector, through a 429 and beside an empty text.
    const texts = Array.from({ length: 16 }, (_, n) => (n === 5 ? "" : `tenant ${n}`));
    refusals.set("tenant 0", "rate_limit_exceeded");
    const ids = await Promise.all(texts.map((text) => add("documents", text)));
    await drainUntil("the batch is refused", () => isPaused("embeddings"));
    await app.call("resumeQueue", "embeddings");
    for (const [n, text] of texts.entries())
      expect(await ended("documents", ids[n])).toMatchObject(
        text === "" ? { state: "dead" } : { result: { text, vector: vectorOf(text) } },
      );

    const accepted = calls.flatMap((call) => (call.isRefused ? [] : call.texts));
    expect(accepted.length).toBe(new Set(accepted).size);
  });
});
