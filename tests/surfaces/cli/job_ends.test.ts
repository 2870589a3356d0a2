/** Commands with only a broker's URL leave and show the record of a cancelled job. */
import { afterAll, expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { scratch } from "./process.ts";
import { eddy } from "./warm_process.ts";

const folder = await scratch();
afterAll(() => folder[Symbol.asyncDispose]());

test("job and result name a cancel, job names an origin, and a move takes the other jobs", async () => {
  const [broker, target] = ["from", "to"].map((name) => `sqlite:${folder.file(`${name}.sqlite`)}`);
  const mails = queue("mails").handle(() => {}, { keepDone: {} });
  const invoices = queue("invoices").handle((job) =>
    job.enqueueMany(
      mails,
      ["m1", "m2"].map((id) => ({ body: "a secret", id, key: "north", delay: "1h" })),
    ),
  );
  const jobs = createJobs({ broker, queues: [mails, invoices], log() {} });
  await jobs.enqueue(invoices, null, { id: "i7" });
  await jobs.drain();
  await jobs.close();
  const run = (...args: string[]) => eddy([...args, "--broker", broker]);

  expect((await run("job", "mails", "m1")).out).toMatch(/^from .*i7/m);
  expect((await run("cancel", "mails", "m1")).code).toBe(0);
  const shown = await run("job", "mails", "m1", "--bodies");
  expect(shown.out).toMatch(/^id +m1\nstate +cancelled\nattempts +0\nkey +north\nenqueued .+\nended .+\n$/);
  expect(shown.code).toBe(0);
  expect(JSON.parse((await run("job", "mails", "m1", "--json")).out).end.outcome).toBe("cancelled");
  const result = await run("result", "mails", "m1");
  expect(result.err).toContain("was cancelled");
  expect(result.code).toBe(1);
  expect((await run("cancel", "mails", "m1")).code).toBe(1);

  expect((await eddy(["move", "mails", "--from", broker, "--to", target])).code).toBe(0);
  expect((await eddy(["job", "mails", "m2", "--broker", target])).out).toMatch(/^from .*i7/m);
}, 60_000);
