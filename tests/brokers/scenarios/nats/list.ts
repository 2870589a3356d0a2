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
            { body: "later", delay: 300 },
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
      const logins = queue("wild-logins");
      const greetings = queue("wild-greetings");
      return {
        queues: [
          logins.handle((job) => job.enqueue(greetings, job.id, { id: "Müller 😀 a.*.>", delay: "0.05 s" })),
          greetings.workflow((run) => run.step("greet", () => record([run.id, run.body])).then(() => null)),
        ],
        start: (producer) => producer.enqueue(logins, null, { id: "auth0|123" }),
      };
    },
    expected: { recorded: [["Müller 😀 a.*.>", "auth0|123"]], results: { "Müller 😀 a.*.>": null } },
  },
];
