/**
 * Scenarios for queue names with dots and colons, and for an id as a schedule's name.
 *
 * @module
 */
import { type FailedJob, jobFor, PermanentError, queue } from "../../../src/mod.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";
import type { Scenario } from "./scenario.ts";

export const NAME_SCENARIOS: readonly Scenario[] = [
  {
    name: "a run, its child, onFailure and a group work with dots and colons in queue names",
    app: ({ record }) => {
      const summaries = queue<string>("billing:summary").handle((job) => record([job.queue, job.body]));
      const mails = queue("billing.summary").handle((job) => record(job.queue));
      const alerts = queue<FailedJob>("billing.dead").handle(async (job) => {
        record([job.body.queue, job.body.id]);
        await job.enqueueMany(mails, [{ body: 1 }, { body: 2 }], { whenDone: jobFor(summaries, "sent") });
      });
      const signing = queue("send.signing.email").handle((job) => job.queue);
      const invoices = queue("billing:invoices").workflow(
        async (run) => {
          const signed = await run.invoke("sign", signing, null);
          await run.step("charge", () => {
            record(signed);
            throw new PermanentError("declined");
          });
        },
        { onFailure: alerts },
      );
      const billing = queue("billing").handle((job) => job.enqueue(invoices, null, { id: "I-1" }));
      return {
        queues: [summaries, mails, alerts, signing, invoices, billing],
        start: (producer) => producer.enqueue(billing, null),
      };
    },
    expected: {
      recorded: [
        "send.signing.email",
        ["billing:invoices", "I-1"],
        "billing.summary",
        "billing.summary",
        ["billing:summary", "sent"],
      ],
      dead: [{ attempts: 1, error: "declined" }],
    },
  },
  {
    name: "a schedule enqueues one job for each of its times, with dots and colons in its name and its queue's",
    app: ({ record }) => {
      const name = "north:Zoë M@example.com";
      const feeds = queue("feeds:refresh.all");
      let firstAt: number | undefined;
      const handler = feeds.handle((job) => {
        const dueAt = Date.parse(job.id.replace(`${name}@`, ""));
        firstAt ??= dueAt;
        if (dueAt - firstAt <= 1_000) record(dueAt - firstAt);
      });
      return {
        queues: [handler],
        schedules: schedules(every(name, "1s", feeds, null, { missed: "all" })),
        start: async () => {},
      };
    },
    expected: { recorded: [0, 1_000] },
  },
];
