/**
 * Scenarios in which a producer follows a job by its id.
 *
 * @module
 */
import { queue } from "../../../src/mod.ts";
import type { Scenario } from "./scenario.ts";
import { untilIn } from "./waits.ts";

export const LOOKUP_SCENARIOS: readonly Scenario[] = [
  {
    name: "a producer awaits one job's result, and another's failure",
    app: ({ record }) => {
      const quotes = queue<number>("quotes");
      const handler = quotes.handle((job) => (job.body > 0 ? 2 * job.body : job.deadLetter("no amount")), {
        keepDone: {},
      });
      return {
        queues: [handler],
        async start(producer) {
          const jobs = await producer.enqueueMany(quotes, [{ body: 21, id: "Q-1" }, { body: 0 }]);
          for (const { id } of jobs) record(await producer.result(quotes, id).catch((error) => error.name));
        },
      };
    },
    expected: {
      recorded: [42, "JobFailedError"],
      dead: [{ attempts: 1, error: "no amount" }],
      results: { "Q-1": 42 },
    },
  },
  {
    name: "a job that waits for its retry is found with its progress, and is cancelled",
    app: ({ record }) => {
      const backups = queue("backups");
      const handler = backups.handle((job) => {
        job.progress({ files: 3 });
        job.retry({ delay: "8h" });
      });
      return {
        queues: [handler],
        async start(producer) {
          const { id } = await producer.enqueue(backups, null);
          await untilIn("delayed", producer, backups, id);
          record((await producer.find(backups, id))?.progress);
          record(await producer.cancel(backups, id));
          record((await producer.find(backups, id)) ?? "gone");
        },
      };
    },
    expected: { recorded: [{ files: 3 }, "delayed", "gone"] },
  },
  {
    name: "with keepDone, a sent, a cancelled and an expired job are told apart, and a follow-up names its origin",
    app: ({ record }) => {
      const invites = queue("invites");
      const notices = queue("notices");
      const ids = ["W-sent", "W-cancelled", "W-expired"];
      return {
        queues: [
          invites.handle((job) => job.enqueue(notices, null, { id: "W-sent" })),
          notices.handle(() => "sent", { keepDone: {} }),
        ],
        async start(producer) {
          await producer.enqueue(notices, null, { id: "W-cancelled", delay: "1h" });
          await producer.enqueue(notices, null, { id: "W-expired", delay: 20, expires: 1 });
          await producer.enqueue(invites, null, { id: "S-1" });
          await producer.cancel(notices, "W-cancelled");
          await untilIn("done", producer, notices, "W-sent");
          const ends = ids.map((id) => producer.result(notices, id).catch((error) => error.end?.outcome));
          for (const end of await Promise.all(ends)) record(end);
          record((await producer.find(notices, "W-sent"))?.enqueuedBy);
        },
      };
    },
    expected: {
      recorded: ["sent", "cancelled", "expired", { queue: "invites", id: "S-1" }],
      results: { "W-sent": "sent" },
    },
  },
  {
    name: "a run that has not started is found, gets a signal, and is run now",
    app: ({ record }) => {
      const offers = queue("offers");
      return {
        queues: [offers.workflow((run) => run.waitFor("answer"))],
        async start(producer) {
          const { id } = await producer.enqueue(offers, null, { id: "O-1", delay: "1h" });
          record((await producer.find(offers, id))?.state);
          record(await producer.signal(offers, id, "answer", "yes"));
          await producer.runNow(offers, id);
        },
      };
    },
    expected: { recorded: ["delayed", "delivered"], results: { "O-1": "yes" } },
  },
];
