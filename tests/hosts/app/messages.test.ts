/** What the commands say about an app and its jobs. */
import { expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { readable } from "../../../runtimes/cli/commands/drain.ts";
import { rowsOf } from "../../../runtimes/cli/commands/job.ts";
import { eddy } from "../../surfaces/cli/process.ts";
import { scratchJobs } from "./scratch.ts";

const { create } = scratchJobs();
const LOGIN = /pass token to jobs\.dashboard/;

test.each([
  ["a token", { token: "secret" }, /needs a token\. Set EDDY_TOKEN/],
  ["a session", { authorize: () => false }, LOGIN],
  ["a login page", { authorize: () => Response.redirect("http://127.0.0.1/login") }, LOGIN],
  ["a password", { authorize: () => new Response("", { status: 401 }) }, LOGIN],
])("--url says what to do if the dashboard wants %s", async (_, options, advice) => {
  await using server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: create().dashboard(options) });
  expect((await eddy(["stats", "--url", server.url.href])).err).toMatch(advice);
  if (advice === LOGIN)
    expect((await eddy(["doctor", "--json", "--url", server.url.href])).out).toMatch(advice);
});

test.each([
  [{}, []],
  [{ timeout: "73h" }, [expect.stringContaining("in 3d")]],
])("a parent that waits with %j is due only at its timeout", async (options, due) => {
  const parents = queue("parents").workflow((run) => run.invoke("child", queue("children"), 1, options));
  const jobs = create({ queues: [parents] });
  const { id } = await jobs.enqueue(parents, 1);
  expect(readable(await jobs.drain())).toMatch(/the next due in \d+[hd]$/);
  expect(rowsOf((await jobs.find(parents, id))!, undefined, Date.now())).toContainEqual(["due", ...due]);
});
