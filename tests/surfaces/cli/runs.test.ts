/** Controls runs on the command line, through a broker and through the API. */
import { expect, test } from "bun:test";
import { IMPORT_EDDY, scratch, startEddy } from "./process.ts";
import { eddy } from "./warm_process.ts";

const WORKER = `${IMPORT_EDDY}
  const orders = queue("orders").workflow(async (run) => {
    await run.step("charge", () => 5n, { undo: () => {} });
    await run.step("ship", () => { if (run.body === "bad") throw new Error("no van"); }, { maxAttempts: 1 });
    await run.sleep("rest", "1d");
    return new Set([7n]);
  }, { pollMs: { min: 5, max: 20 } });
  export const jobs = createJobs({ queues: [orders] });`;

test.each(["a broker", "the API"])("through %s", async (way) => {
  await using folder = await scratch({ "worker.ts": WORKER });
  const cwd = folder.path;
  const env = { EDDY_TOKEN: "secret" };
  const headers = { authorization: "Bearer secret" };
  await using worker = startEddy(["worker", "--http=0"], { cwd, env });
  const url = (await worker.outputs(/url=(http:\S+)/))[1]!;
  const jobs = new URL("/v1/queues/orders/jobs", url);
  /** Returns the exit code and all output. */
  const run = async (command: string, ...args: string[]) => {
    const target = way === "the API" ? ["--url", url] : [];
    const { code, out, err } = await eddy([command, "orders", ...args, ...target], { cwd, env });
    return `${code} ${out}${err}`;
  };
  const reaches = async (id: string, status: string) => {
    while ((await (await fetch(`${jobs}/${id}`, { headers })).json()).run.status !== status)
      await Bun.sleep(10);
  };
  for (const id of ["good", "bad"])
    await fetch(jobs, { method: "POST", body: `"${id}"`, headers: { ...headers, "eddy-id": id } });

  await reaches("good", "sleeping");
  expect(await run("pause", "good")).toBe("0 Asked to pause good, which was sleeping\n");
  await reaches("good", "paused");
  expect(await run("resume", "good")).toBe("0 Asked to resume good, which was paused\n");
  await reaches("good", "sleeping");
  expect(await run("run-now", "good")).toStartWith("0 Ended the sleeps");
  expect(await run("result", "good")).toBe('0 ["7"]\n');
  expect(await run("restart", "good", "--from=rest")).toBe('0 Restarted good from "rest". It was done\n');
  await reaches("good", "sleeping");
  expect(await run("cancel", "good")).toStartWith("0 Asked to cancel good");
  expect(await run("result", "good")).toMatch(/^1 .*was cancelled/);
  const cancelled = await run("job", "good");
  expect(cancelled).toMatch(
    /state {5}cancelled\n.*step charge done: "5"\n.*run restarted.*run cancelled.*undo charge done/s,
  );
  expect(cancelled).not.toMatch(/^(attempts|done) /m);
  expect(await run("cancel", "good")).toBe('1 Job "good" is cancelled already, so nothing was changed\n');
  expect(JSON.parse((await run("job", "good", "--journal")).slice(2)).entries[0].type).toBe("begin");

  await reaches("bad", "failed");
  const reason = 'its step "charge" was undone';
  expect(await run("dead")).toMatch(
    new RegExp(`run failed.*Step "ship" failed.*\n  cannot be resumed: ${reason}`),
  );
  const refusal = `Redrove 0 jobs\nCannot resume run bad: ${reason}. Use restart\n`;
  expect([await run("redrive"), await run("redrive", "bad")]).toEqual([`1 ${refusal}`, `1 ${refusal}`]);
  expect(await run("runs", "--state=dead")).toMatch(/^0 .*bad +failed/s);
  expect(await run("cancel", "bad")).toMatch(/^1 .*it has failed already. Use delete/);
  expect(await run("delete", "bad")).toBe("0 Deleted bad\n");
  expect(await run("delete", "bad")).toMatch(/^1 .*has no job "bad"/);
});

test("pause with an empty id, or with an id and --for, is invalid usage", async () => {
  for (const args of [[""], ["a", "--for=1m"]])
    expect((await eddy(["pause", "orders", ...args, "--broker=memory:"])).code).toBe(2);
});
