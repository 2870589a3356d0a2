/**
 * A scenario for queue names with dots and colons, and for an id as a schedule's name.
 *
 * @module
 */
import { type FailedJob, jobFor, PermanentError, queue } from "../../../src/mod.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";
import type { Scenario } from "./scenario.ts";

export const DOTTED_NAMES: Scenario = {
  name: "a customer's schedule, a run, its child, onFailure and a group work with dots and colons in names",
  app: ({ record }) => {
    let hasBegun = false;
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
    const billing = queue("billing").handle(async (job) => {
      if (hasBegun) return;
      hasBegun = true;
      record(job.id.replace(/\d{4}-.*Z$/, "TIME"));
      await job.enqueue(invoices, null, { id: "I-1" });
    });
    return {
      queues: [summaries, mails, alerts, signing, invoices, billing],
      schedules: schedules(every("north:Zoë M@example.com", "2s", billing, null)),
      start: async () => {},
    };
  },
  expected: {
    recorded: [
      "north:Zoë M@example.com@TIME",
      "send.signing.email",
      ["billing:invoices", "I-1"],
      "billing.summary",
      "billing.summary",
      ["billing:summary", "sent"],
    ],
    dead: [{ attempts: 1, error: "declined" }],
  },
};
