/**
 * The scenarios for NATS: all that it has the capabilities for, and variants of the others.
 *
 * @module
 */
import { queue } from "../../../../src/mod.ts";
import { SCENARIOS } from "../list.ts";
import type { Scenario } from "../scenario.ts";
import { untilTrue } from "../waits.ts";

export const NATS_SCENARIOS: readonly Scenario[] = [
  ...SCENARIOS.filter(({ needs }) => needs === undefined),
  {
    name: "a delayed job waits, and jobs that arrive while the worker is busy run by priority",
    app: ({ record }) => {
      const reminders = queue<string>("reminders");
      let isBusy = false;
      let calledAt = Infinity;
      const handler = reminders.handle(async (job) => {
        isBusy = job.body === "first";
        await untilTrue(() => !isBusy);
        record(job.body === "later" ? { hasWaited: Date.now() - calledAt >= 300 } : job.body);
      });
      return {
        queues: [handler],
        async start(producer) {
          await producer.enqueue(reminders, "first");
          await untilTrue(() => isBusy);
          calledAt = Date.now();
          await producer.enqueueMany(reminders, [
            { body: "later", delayMs: 300 },
            { body: "normal" },
            { body: "high", priority: "high" },
          ]);
          isBusy = false;
        },
      };
    },
    expected: { recorded: ["first", "high", "normal", { hasWaited: true }] },
  },
  {
    name: "ids with spaces, dots and wildcards work for steps and follow-ups",
    app: ({ record }) => {
      const logins = queue("logins");
      const greetings = queue("greetings");
      return {
        queues: [
          logins.handle((job) => job.enqueue(greetings, job.id, { id: "Müller 😀 a.*.>", delay: "0.05 s" })),
          greetings.handle((job) => job.step("greet", () => record([job.id, job.body]))),
        ],
        start: (producer) => producer.enqueue(logins, null, { id: "auth0|123" }),
      };
    },
    expected: { recorded: [["Müller 😀 a.*.>", "auth0|123"]] },
  },
  {
    name: "only the attempt that succeeds enqueues its follow-up, with bytes, priority and headers",
    app: ({ record }) => {
      const orders = queue("orders");
      const receipts = queue("receipts", { codec: "bytes" });
      const options = { priority: "low", headers: { shop: "7" }, delayMs: 50 } as const;
      return {
        queues: [
          orders.handle(async (job) => {
            await job.enqueue(receipts, new Uint8Array([job.attempt, 0, 255]), options);
            if (job.attempt === 1) job.retry({ delayMs: 20 });
          }),
          receipts.handle((job) => record([[...job.bytes], job.priority, job.headers.shop])),
        ],
        start: (producer) => producer.enqueue(orders, null),
      };
    },
    expected: { recorded: [[[2, 0, 255], "low", "7"]] },
  },
  {
    name: "a key is refused by name, from a producer and from a handler",
    app: ({ record }) => {
      const changes = queue("changes");
      return {
        queues: [changes.handle((job) => job.enqueue(changes, null, { key: "ada" }))],
        async start(producer) {
          await producer
            .enqueue(changes, null, { key: "ada" })
            .catch((error) => record(error.message.split(",")[0]));
          await producer.enqueue(changes, null);
        },
      };
    },
    expected: {
      recorded: ["The nats broker does not support key"],
      dead: [{ attempts: 1, error: "The nats broker does not support key" }],
    },
  },
];
