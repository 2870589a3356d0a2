/**
 * Scenarios for jobs that sleep, wait for a signal, or wait for other jobs.
 *
 * @module
 */
import example, { onboarding } from "../../examples/onboarding.ts";
import { type JobState, PermanentError, type Producer, queue } from "../../src/mod.ts";
import type { Scenario } from "./scenario.ts";

const WELCOME = "Welcome! Please confirm your address";

/** Polls ever more slowly, because an invocation on the free plan has 50 requests. */
export async function untilIn(
  state: JobState,
  producer: Producer,
  jobs: Parameters<Producer["find"]>[0],
  id: string,
) {
  for (let ms = 20; (await producer.find(jobs, id))?.state !== state; ms *= 1.4)
    await new Promise((resolve) => setTimeout(resolve, ms));
}

export async function untilTrue(isMet: () => unknown) {
  while (!isMet()) await new Promise((resolve) => setTimeout(resolve, 20));
}

export const WAIT_SCENARIOS: readonly Scenario[] = [
  {
    name: "examples/onboarding.ts sends tips after the click, and a reminder without it",
    app: ({ record }) => {
      let mails = 0;
      return {
        queues: example.queues.map(({ handler }) => handler),
        log(_level, message, { mail }) {
          if (message !== "Sent a mail") return;
          record(mail);
          mails += 1;
        },
        async start(producer) {
          for (const clicks of [true, false]) {
            const { id } = await producer.enqueue(onboarding, { email: "ada@example.org" });
            await untilIn("delayed", producer, onboarding, id);
            await (clicks ? producer.signal(onboarding, id, "clicked") : producer.runNow(onboarding, id));
            await untilTrue(() => mails >= 2);
          }
        },
      };
    },
    expected: { recorded: [WELCOME, "Three tips to get started", WELCOME, "Please confirm your address"] },
  },
  {
    name: "a sleep and a timeout cost no attempt, and a catch does not skip them",
    app: ({ record }) => {
      const trials = queue("free-trials");
      const handler = trials.handle(
        async (job) => {
          const startedAt = await job.step("start", () => Date.now());
          await job.sleep("trial", 200).catch(() => record("caught"));
          const payment = await job.waitFor("payment", { timeout: 200 });
          // The store's clock ends the waits, and may be a little ahead.
          record([job.attempt, payment ?? "none", Date.now() - startedAt > 350]);
        },
        { maxAttempts: 1 },
      );
      return { queues: [handler], start: (producer) => producer.enqueue(trials, null) };
    },
    expected: { recorded: [[1, "none", true]] },
  },
  {
    name: "a signal wakes its job, an early one is kept, and a repeat changes nothing",
    app: ({ record }) => {
      const contracts = queue("contracts");
      return {
        queues: [
          contracts.handle(async (job) => record([await job.waitFor("buyer"), await job.waitFor("seller")])),
        ],
        async start(producer) {
          const { id } = await producer.enqueue(contracts, null);
          await untilIn("delayed", producer, contracts, id);
          for (const name of ["Zoë", "Max"]) record(await producer.signal(contracts, id, "seller", name));
          await producer.signal(contracts, id, "buyer", { name: "Ada" });
        },
      };
    },
    expected: { recorded: ["delivered", "repeated", [{ name: "Ada" }, "Zoë"]] },
  },
  {
    name: "a job awaits 60 children that make requests, and their children, at concurrency 1",
    app: ({ record, echoUrl }) => {
      const albums = queue<number | null>("wait-albums");
      const photos = queue<number>("wait-photos");
      const options = { concurrency: 1 };
      return {
        queues: [
          albums.handle(async (job) => {
            if (job.body !== null) return -job.body;
            record(
              await Promise.all(Array.from({ length: 60 }, (_, n) => job.invoke(`photo ${n}`, photos, n))),
            );
            return null;
          }, options),
          photos.handle(async (job) => {
            if (job.body === 7) return await job.invoke("cover", albums, 7);
            return await (await fetch(echoUrl, { method: "POST", body: `${job.body}` })).json();
          }, options),
        ],
        start: (producer) => producer.enqueue(albums, null),
      };
    },
    expected: { recorded: [Array.from({ length: 60 }, (_, n) => (n === 7 ? -7 : n))] },
  },
  {
    name: "a parent catches the failure of its child",
    app: ({ record }) => {
      const trips = queue("booked-trips");
      const seats = queue("trip-seats");
      return {
        queues: [
          trips.handle((job) =>
            job.invoke("seat", seats, null).catch((error) => record(/sold out/.test(error.message))),
          ),
          seats.handle(() => Promise.reject(new PermanentError("sold out"))),
        ],
        start: (producer) => producer.enqueue(trips, null),
      };
    },
    expected: { recorded: [true], dead: [{ attempts: 1, error: "sold out" }] },
  },
  {
    name: "cancelling a job wakes its parent, and cancels its child that sleeps for a year",
    app: ({ record }) => {
      const plans = queue("plans");
      const terms = queue("plan-terms");
      const renewals = queue("plan-renewals");
      const ids = { term: "", renewal: "" };
      return {
        queues: [
          plans.handle((job) => job.invoke("term", terms, null).catch(() => record("failed"))),
          terms.handle((job) => {
            ids.term = job.id;
            return job.invoke("renewal", renewals, null);
          }),
          renewals.handle((job) => {
            ids.renewal = job.id;
            return job.sleep("year", "365d");
          }),
        ],
        async start(producer) {
          await producer.enqueue(plans, null);
          await untilTrue(() => ids.renewal);
          await untilIn("delayed", producer, renewals, ids.renewal);
          await producer.cancel(terms, ids.term);
        },
      };
    },
    expected: { recorded: ["failed"] },
  },
];
