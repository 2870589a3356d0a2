// needs: nothing
/** The script of "Rename a queue" moves the schedules that were set at run time. */
import { expect, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { $ } from "bun";
import { createJobs, every, queue, schedules } from "../../../runtimes/app/mod.ts";
import { ROOT } from "../../hosts/inside/process.ts";
import { linkPackages } from "../../support/linked_packages.ts";
import { pageAt } from "../../support/pages.ts";
import { scratch } from "../../surfaces/cli/process.ts";
import { filesAfter, GUIDE } from "./files.ts";

const sampleWith = (words) =>
  pageAt("docs/guide/operate.md").blocks.find(({ body }) => body.includes(words)).body;

test("the schedules move with their pauses, and a repeat changes nothing", async () => {
  await using project = await scratch({
    ...filesAfter(GUIDE.at(-1)),
    "renamed.ts": sampleWith("mailsNamed"),
    "move.ts": sampleWith("jobs.schedules.list"),
    "worker.ts": `import { createJobs, schedules } from "eddy/app";
      import { mails, oldMails } from "./renamed.ts";
      export const jobs = createJobs({ queues: [mails, oldMails], schedules: schedules() });`,
  });
  linkPackages(project.path);
  symlinkSync(ROOT, project.file("node_modules/eddy"));
  const broker = `sqlite:${project.file("jobs.sqlite")}`;
  const [mails, emails] = ["mails", "emails"].map((name) => queue(name).handle(() => {}));
  const jobs = createJobs({ queues: [mails, emails], schedules: schedules(), broker });
  await using _ = { [Symbol.asyncDispose]: () => jobs.close() };
  for (const to of ["ada@example.com", "bob@example.com"])
    await jobs.schedules.set(every(to, "1h", mails, { to, subject: "News" }));
  await jobs.schedules.pause(mails, "bob@example.com");

  for (const _ of ["first", "repeat"]) {
    await $`${process.execPath} move.ts`.cwd(project.path).env({ EDDY_BROKER: broker });
    expect(await jobs.schedules.list(mails)).toEqual([]);
    expect(await jobs.schedules.list(emails)).toMatchObject([
      { name: "ada@example.com", every: "1h", paused: false },
      { name: "bob@example.com", every: "1h", paused: true },
    ]);
  }
});
