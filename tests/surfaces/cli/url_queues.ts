import * as v from "valibot";
import { jobFor, queue } from "../../../src/mod.ts";
import { every, schedules } from "../../../src/schedules/mod.ts";

const mails = queue("mails", { body: v.object({ to: v.string() }) });
const reports = queue<null>("reports");
const clicks = queue<null>("clicks");

export const options = {
  queues: [
    mails.handle(() => {}),
    reports.handle(() => {}),
    clicks.workflow((run) => run.waitFor("a click")),
    queue("flows").workflow((run) => run.invoke("ask", clicks, null), { keepDone: { for: "1h" } }),
    queue("chats", { body: v.string() }).workflow(async (run) => [
      run.body,
      await run.receive("a/line"),
      await run.receive("a/line"),
    ]),
    queue("broken").handle((job) => job.deadLetter("no such user")),
    queue("flaky").handle(() => Promise.reject(new Error("Status 503")), { backoff: () => 3_600_000 }),
    queue("albums").handle(async (job) => {
      await job.enqueueMany(reports, [{ body: null, delay: 3_600_000 }], {
        whenDone: jobFor(reports, null),
      });
    }),
  ],
  schedules: schedules(every("daily", "1d", reports, null)),
};
