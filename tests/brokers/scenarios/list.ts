/**
 * Programs as users write them, each with the outcome that it must have wherever it runs.
 *
 * @module
 */

import * as v from "valibot";
import { jobFor, PermanentError, queue } from "../../../src/mod.ts";
import { GROUP_SCENARIOS } from "./groups.ts";
import { KEY_SCENARIOS } from "./keys.ts";
import { LOOKUP_SCENARIOS } from "./lookups.ts";
import { NAME_SCENARIOS } from "./names.ts";
import type { App, Scenario } from "./scenario.ts";
import { WAIT_SCENARIOS } from "./waits.ts";
import { LARGE_SCENARIOS, WORKFLOW_SCENARIOS } from "./workflows.ts";

const jobsOf = <T>(bodies: readonly T[]) => bodies.map((body) => ({ body }));
const numbers = (count: number) => Array.from({ length: count }, (_, n) => n);
const backoff = { base: 20 };

export const SCENARIOS: readonly Scenario[] = [
  {
    name: "a job is retried until it succeeds",
    app: ({ record }) => {
      const syncs = queue("syncs");
      const handler = syncs.handle(
        (job) => {
          record(job.attempt);
          if (job.attempt === 1) throw new Error("down");
          if (job.attempt === 2) job.retry({ delay: 50 });
        },
        { backoff },
      );
      return { queues: [handler], start: (producer) => producer.enqueue(syncs, null) };
    },
    expected: { recorded: [1, 2, 3] },
  },
  {
    name: "a free retry costs no attempt",
    app: ({ record }) => {
      const polls = queue("polls");
      const delays = [0, 50];
      const handler = polls.handle(
        (job) => {
          record(job.attempt);
          if (delays.length > 0) job.retry({ delay: delays.shift(), free: true });
        },
        { maxAttempts: 1 },
      );
      return { queues: [handler], start: (producer) => producer.enqueue(polls, null) };
    },
    expected: { recorded: [1, 1, 1] },
  },
  {
    name: "parallel steps keep their results and a caught error while one of them is retried",
    app: ({ record, echoUrl }) => {
      const tickets = queue<string>("tickets").handle((job) => record(job.body));
      const trips = queue("trips").workflow(
        async (run) => {
          const decline = () => {
            record("card");
            throw new PermanentError("declined");
          };
          const failure = await run.step("card", decline).catch((error) => error.message);
          const book = (leg: string) =>
            run.step(`book ${leg}`, async ({ attempt }) => {
              const booked = await (await fetch(echoUrl, { method: "POST", body: leg })).text();
              if (leg === "back" && attempt === 1) throw new Error("sold out");
              return `${booked} ${attempt}`;
            });
          for (const ticket of await Promise.all(["out", "back"].map(book)))
            await run.enqueue(tickets, ticket);
          return failure.includes("declined");
        },
        { backoff },
      );
      return { queues: [trips, tickets], start: (producer) => producer.enqueue(trips, null, { id: "T-1" }) };
    },
    expected: { recorded: ["card", "out 1", "back 2"], results: { "T-1": true } },
  },
  {
    name: "jobs that fail for good become dead letters, and others go on",
    app: ({ record }) => {
      const cards = queue<string>("cards");
      const handler = cards.handle(
        (job) => {
          if (job.body === "expired") throw new PermanentError("expired");
          if (job.body === "declined") throw new Error("declined");
          record(job.body);
        },
        { backoff, maxAttempts: 3 },
      );
      return {
        queues: [handler],
        start: (producer) => producer.enqueueMany(cards, jobsOf(["expired", "declined", "valid"])),
      };
    },
    expected: {
      recorded: ["valid"],
      dead: [
        { attempts: 1, error: "PermanentError: expired" },
        { attempts: 3, error: "Error: declined" },
      ],
    },
  },
  {
    name: "a delayed job waits, and the others run by priority",
    needs: ["atomic"],
    app: ({ record }) => {
      const reminders = queue<string>("reminders");
      const handler = reminders.handle((job) => {
        record(job.body === "later" ? { hasWaited: Date.now() - job.enqueuedAt >= 300 } : job.body);
      });
      const start: App["start"] = (producer) =>
        producer.enqueueMany(reminders, [
          { body: "later", delay: 300 },
          { body: "normal" },
          { body: "high", priority: "high" },
        ]);
      return { queues: [handler], start };
    },
    expected: { recorded: ["high", "normal", { hasWaited: true }] },
  },
  {
    name: "an id keeps out a second job, also a follow-up",
    app: ({ record }) => {
      const signups = queue("signups");
      const welcomes = queue<string>("welcomes");
      return {
        queues: [
          signups.handle(async (job) => {
            await job.enqueue(welcomes, "third", { id: "ada" });
            await job.enqueue(welcomes, "other", { id: "bob" });
          }),
          welcomes.handle((job) => record(job.body)),
        ],
        start: async (producer) => {
          for (const body of ["first", "second"]) await producer.enqueue(welcomes, body, { id: "ada" });
          await producer.enqueue(signups, null);
        },
      };
    },
    expected: { recorded: ["first", "other"] },
  },
  {
    name: "ids, keys and durations work as people write them",
    app: ({ record }) => {
      const logins = queue("logins");
      const greetings = queue("greetings");
      return {
        queues: [
          logins.handle((job) =>
            job.enqueue(greetings, null, { id: "Müller 😀", key: job.id, delay: "0.05 s" }),
          ),
          greetings.handle((job) => record([job.id, job.key])),
        ],
        start: (producer) => producer.enqueue(logins, null, { id: "auth0|123" }),
      };
    },
    expected: { recorded: [["Müller 😀", "auth0|123"]] },
  },
  {
    name: "a rate limit spreads jobs out",
    app: ({ record }) => {
      const calls = queue<number>("calls");
      const handler = calls.handle(
        (job) => {
          const earliestAt = job.enqueuedAt + Math.floor(job.body / 2) * 200;
          record(Date.now() >= earliestAt ? job.body : "too early");
        },
        { limits: { rate: { jobs: 2, per: 200 } } },
      );
      return { queues: [handler], start: (producer) => producer.enqueueMany(calls, jobsOf(numbers(6))) };
    },
    expected: { recorded: [0, 1, 2, 3, 4, 5] },
  },
  {
    name: "the jobs of an ordered key wait for a retry",
    app: ({ record }) => {
      const changes = queue<string>("changes");
      const handler = changes.handle(
        (job) => {
          record(job.body);
          if (job.body === "create" && job.attempt === 1) throw new Error("busy");
        },
        { backoff, concurrency: 3, limits: { perKey: { ordered: true } } },
      );
      const jobs = ["create", "update", "delete"].map((body) => ({ body, key: "ada" }));
      return { queues: [handler], start: (producer) => producer.enqueueMany(changes, jobs) };
    },
    expected: { recorded: ["create", "create", "update", "delete"] },
  },
  {
    name: "only the attempt that succeeds enqueues its follow-ups in another queue",
    app: ({ record }) => {
      const orders = queue("orders");
      const receipts = queue("receipts", { codec: "bytes" });
      return {
        queues: [
          orders.handle(
            async (job) => {
              await job.enqueue(receipts, new Uint8Array([job.attempt, 0, 255]), {
                key: "ada",
                priority: "low",
                headers: { shop: "7" },
                delay: 50,
              });
              if (job.attempt === 1) throw new Error("down");
            },
            { backoff },
          ),
          receipts.handle((job) => record([[...job.bytes], job.key, job.priority, job.headers.shop])),
        ],
        start: (producer) => producer.enqueue(orders, null),
      };
    },
    expected: { recorded: [[[2, 0, 255], "ada", "low", "7"]] },
  },
  {
    name: "a group in a second queue is followed by one job in a third",
    app: ({ record }) => {
      const albums = queue("albums");
      const photos = queue<number>("photos");
      const mails = queue<string>("mails");
      return {
        queues: [
          albums.handle((job) =>
            job.enqueueMany(photos, jobsOf(numbers(60)), { whenDone: jobFor(mails, "ready") }),
          ),
          photos.handle((job) => record(job.body)),
          mails.handle((job) => record(job.body)),
        ],
        start: (producer) => producer.enqueue(albums, null),
      };
    },
    expected: { recorded: [...numbers(60), "ready"] },
  },
  {
    name: "a dead letter keeps the job after its group back",
    app: ({ record }) => {
      const rows = queue<string>("rows");
      const reports = queue<string>("reports");
      return {
        queues: [
          rows.handle((job) => (job.body === "bad" ? job.deadLetter("unreadable") : record(job.body))),
          reports.handle((job) => record(job.body)),
        ],
        start: (producer) =>
          producer.enqueueMany(rows, jobsOf(["bad", "good"]), { whenDone: jobFor(reports, "imported") }),
      };
    },
    expected: { recorded: ["good"], dead: [{ attempts: 1, error: "unreadable" }] },
  },
  ...GROUP_SCENARIOS,
  ...WAIT_SCENARIOS,
  ...KEY_SCENARIOS,
  ...LOOKUP_SCENARIOS,
  ...WORKFLOW_SCENARIOS,
  {
    name: "a call that Eddy always refuses is not retried",
    app: ({ record }) => {
      const sales = queue<string>("sales");
      const invoices = queue("invoices", { body: v.pipe(v.string(), v.nonEmpty()) });
      const handler = sales.handle(async (job) => {
        record(job.body);
        if (job.body === "body") await job.enqueue(invoices, "");
        if (job.body === "option") await job.enqueue(invoices, "x", { delay: "soon" });
        if (job.body === "size") await job.enqueue(invoices, "x".repeat(300_000));
        if (job.body === "progress") job.progress("x".repeat(300_000));
      });
      return {
        queues: [handler],
        start: (producer) => producer.enqueueMany(sales, jobsOf(["body", "option", "size", "progress"])),
      };
    },
    expected: {
      recorded: ["body", "option", "size", "progress"],
      dead: ["InvalidBodyError", "InvalidOptionError", "TooLargeError", "TooLargeError"].map((error) => ({
        attempts: 1,
        error,
      })),
    },
  },
  {
    name: "of two delayed jobs, one is cancelled and one is run now",
    app: ({ record }) => {
      const trials = queue("trials");
      return {
        queues: [trials.handle((job) => record(job.id))],
        start: async (producer) => {
          for (const id of ["ada", "bob"]) await producer.enqueue(trials, null, { id, delay: 500_000 });
          record(await producer.cancel(trials, "ada"));
          await producer.runNow(trials, "bob");
        },
      };
    },
    expected: { recorded: ["delayed", "bob"] },
  },
  {
    name: "a running job is cancelled, and its follow-up never comes",
    app: ({ record }) => {
      const videos = queue("videos");
      const previews = queue("previews");
      return {
        queues: [
          videos.handle(
            async (job) => {
              await job.enqueue(previews, null);
              job.progress("started");
              await new Promise((resolve) => job.signal.addEventListener("abort", resolve));
              record(job.signal.reason.name);
            },
            { lease: 9_000 },
          ),
          previews.handle(() => record("preview")),
        ],
        start: async (producer) => {
          const { id } = await producer.enqueue(videos, null);
          while ((await producer.find(videos, id))?.progress === undefined)
            await new Promise((resolve) => setTimeout(resolve, 600));
          await producer.cancel(videos, id);
        },
      };
    },
    expected: { recorded: ["JobCancelledError"] },
  },
  {
    name: "jobs with more plain fetch calls than one invocation allows lose no attempt",
    app: ({ record, echoUrl }) => {
      const hooks = queue<number>("hooks");
      const handler = hooks.handle(async (job) => {
        let body = "sent";
        for (let call = 0; call <= job.body % 3; call += 1)
          body = await (await fetch(echoUrl, { method: "POST", body })).text();
        record(`${body} in attempt ${job.attempt}`);
      });
      return { queues: [handler], start: (producer) => producer.enqueueMany(hooks, jobsOf(numbers(60))) };
    },
    expected: { recorded: numbers(60).map(() => "sent in attempt 1") },
  },
  {
    name: "a batch handler gets jobs together, and each has its own outcome",
    app: ({ record }) => {
      let sum = 0;
      const clicks = queue<number>("clicks");
      const handler = clicks.handleBatch(
        (jobs) => {
          // A drain begins with a smaller batch, to learn what a job costs.
          if (jobs.some((job) => job.body === 1)) record({ batchSize: jobs.length });
          for (const job of jobs) sum += job.body;
          if (jobs.at(-1)?.body === 5) record({ sum });
          jobs.find((job) => job.body === 4)?.deadLetter("a bot");
        },
        { batchSize: 3 },
      );
      return { queues: [handler], start: (producer) => producer.enqueueMany(clicks, jobsOf(numbers(6))) };
    },
    expected: {
      recorded: [{ batchSize: 3 }, { sum: 15 }],
      dead: [{ attempts: 1, error: "a bot" }],
    },
  },
  ...NAME_SCENARIOS,
  {
    name: "a follow-up with another key's id is a dead letter, and the log names a plain duplicate",
    // NATS reports the duplicate as a warning of its own.
    needs: ["exchange"],
    app: ({ record }) => {
      const closings = queue("closings");
      const statements = queue<string>("closing-statements");
      return {
        queues: [
          closings.handle(async (job) => {
            for (const key of ["north", "south"]) await job.enqueue(statements, key, { id: "march", key });
            await job.enqueue(statements, "again", { id: "march", key: "north" });
          }),
          statements.handle(() => {}),
        ],
        log: (level, message, fields) => {
          const isOwn = fields.target === statements.name;
          if (isOwn && level === "warn" && message.includes("duplicate")) record(fields.ids);
        },
        start: (producer) => producer.enqueue(closings, null),
      };
    },
    expected: { recorded: ["march"], dead: [{ attempts: 1, error: 'another key holds its id "march"' }] },
  },
];

export const ALL_SCENARIOS: readonly Scenario[] = [...SCENARIOS, ...LARGE_SCENARIOS];
