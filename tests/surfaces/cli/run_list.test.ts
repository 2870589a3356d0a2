/** Finds runs and acts on them with `runs`, through a broker and through the API. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { confirmingWords } from "../../../runtimes/cli/input/confirming_words.ts";
import { shellWord } from "../../../runtimes/cli/output/printable.ts";
import { readFilter } from "../../../runtimes/cli/runs/filter.ts";
import type { ListedRun } from "../../../src/job/list/types.ts";
import { IMPORT_EDDY, RunningCommand, START, scratch, startEddy } from "./process.ts";
import { eddy } from "./warm_process.ts";

const WORKER = `${IMPORT_EDDY}
  import { existsSync } from "node:fs";
  const options = { pollMs: { min: 5, max: 20 } };
  const orders = queue("orders").workflow(async (run) => {
    await run.step("charge", () => run.log.info("Charged \\x1b[2J"), run.body === "undo" ? { undo() {} } : {});
    await run.step("it's \\x1b[1m", () => {
      if (run.body !== "good" && !existsSync("fixed")) throw new Error("no tax \\x9b" + run.id.length);
    }, { maxAttempts: 1 });
  }, options);
  const asks = queue("asks").workflow((run) => run.waitFor("answer"), options);
  const others = queue("others").workflow((run) => run.sleep("rest", "3d"), options);
  export const jobs = createJobs({ queues: [orders, asks, others, queue("plain").handle(() => {})] });`;
const STEP = "it's \x1b[1m";

describe.each(["a broker", "the API"])("through %s", (way) => {
  const cleanup = new AsyncDisposableStack();
  let cwd = "";
  const env = { EDDY_TOKEN: "secret" };
  let target: string[] = [];
  const run = (...args: string[]) => eddy([...args, ...target], { cwd, env });
  const list = async (...args: string[]): Promise<{ runs: ListedRun[]; cursor?: string }> =>
    JSON.parse((await run("runs", ...args, "--json")).out);
  const ids = async (...args: string[]) => (await list(...args)).runs.map(({ id }) => id);
  const reaches = async (count: number, ...args: string[]) => {
    while ((await ids(...args)).length !== count);
  };
  /** Runs a printed command in a shell. */
  const paste = (out: string) => {
    const line = out.trim().split("\n").at(-1)!;
    const command = START.bun.join(" ") + line.slice(line.indexOf(" runs "));
    return new RunningCommand(["bash", "-c", command], { cwd, env }).ended();
  };

  beforeAll(async () => {
    cwd = cleanup.use(await scratch({ "worker.ts": WORKER })).path;
    const worker = cleanup.use(startEddy(["worker", "--http=0"], { cwd, env }));
    const url = (await worker.outputs(/url=(http:\S+)/))[1]!;
    target = way === "the API" ? ["--url", url] : [];
    await run("enqueue", "orders", '"good"', "--id=good", "--tag=customer 42", "--tag=eu");
    await run("enqueue", "orders", '"bad"', "--id=bad", "--tag=customer 42", "--key=k");
    await run("enqueue", "orders", '"undo"', "--id=undo");
    await eddy(["enqueue", "asks", "--ids=ask", "--tag=eu", ...target], { cwd, env, input: "1\n" });
    await run("enqueue", "others", "1", "--id=other");
    for (const [state, count] of Object.entries({ done: 1, failed: 2, waiting: 1, sleeping: 1 }))
      await reaches(count, `--state=${state}`);
  });
  afterAll(() => cleanup.disposeAsync());

  test.each([[[]], [["plain"]]])(
    "a cancel by key in %j takes its plain jobs, and says so",
    async (queues) => {
      for (const key of ["zoe", "bob"])
        await run("enqueue", "plain", "1", `--key=${key}`, `--id=${key}`, "--delay=1d");
      const { out } = await run("runs", ...queues, "--key=zoe", "--action=cancel");
      expect(out).toStartWith("0 runs to cancel, and the key's plain jobs.");
      expect(await paste(out)).toMatchObject({ code: 0, out: expect.stringContaining("cancel 1 job,") });
      const left = (await run("peek", "plain", "--state=delayed", "--json")).out;
      expect([left.includes('"zoe"'), left.includes('"bob"')]).toEqual([false, true]);
    },
  );

  test("lists runs newest first, by each filter and in pages", async () => {
    const { runs } = await list();
    expect(runs.map(({ id }) => id)).toEqual(["other", "ask.1", "undo", "bad", "good"]);
    expect(await ids("--tag=eu")).toEqual(["ask.1", "good"]);
    expect(await ids("--tag=customer 42", "--state=failed")).toEqual(["bad"]);
    expect(await ids("--key=k", "--since=1h")).toEqual(["bad"]);
    expect(await ids("--step", STEP, `--until=${runs[2]!.enqueuedAt}`)).toEqual(["bad"]);
    expect(await ids("asks")).toEqual(["ask.1"]);
    const first = await list("orders", "asks", "--limit=2");
    expect(first.runs).toMatchObject([{ id: "ask.1" }, { id: "undo" }]);
    expect(await ids("orders", "asks", `--cursor=${first.cursor}`)).toEqual(["bad", "good"]);
  });

  test("prints tables and journals without control characters", async () => {
    const table = await run("runs", "orders", "--limit=2");
    expect(table.out).toMatch(
      /^enqueued +queue +id +state +key +tags +step +error\n\S+Z +orders +undo +failed /,
    );
    expect(table.err).toContain("Add --cursor ");
    const { out: groups } = await run("runs", "--failures");
    expect(groups).toMatch(/^runs +queue +state +step +error\n +2 +orders +failed +it's \\x1b\[1m +.*no tax/);
    const { out: job } = await run("job", "orders", "bad");
    expect(job).toContain(`state     failed in step "it's \\x1b[1m"\n`);
    expect(job).toContain("tags      customer 42\n");
    expect(job).toMatch(/step charge done\n.*info: Charged \\x1b\[2J\n.*failed: no tax \\x9b3\n/);
    expect(job.match(/worker\.ts:7/g)).toHaveLength(1);
    const { out: dead } = await run("dead", "orders");
    expect(dead).toMatch(/^bad .*it's \\/m);
    const json = (await run("runs", "--json")).out;
    expect([table.out, groups, job, dead, json].join("")).not.toMatch(/[^\P{Cc}\n]/u);
    expect((await run("runs", "--tag=none")).out).toBe("No runs match\n");
  });

  test("a group's error finds its runs", async () => {
    const [{ error }] = JSON.parse((await run("runs", "--failures", "--json")).out);
    expect(await ids("--error", error)).toEqual(["undo", "bad"]);
  });

  test("an unknown queue and a broken cursor are errors", async () => {
    for (const args of [["order"], ["order", "asks"], ["--cursor=nonsense"]]) {
      const { code, out, err } = await run("runs", ...args);
      expect([code > 0, out]).toEqual([true, ""]);
      expect(err).toMatch(/queue|cursor/);
    }
  });

  test("an action prints its command first, which leaves newer runs alone", async () => {
    const plan = await run("runs", "--state=failed", "--step", STEP, "--since=1h", "--action=resume");
    expect(plan.out).toStartWith("2 runs to resume. Nothing has changed yet.");
    await run("enqueue", "orders", '"bad"', "--id=newer");
    await reaches(3, "--state=failed");
    await Bun.write(`${cwd}/fixed`, "");
    expect(await paste(plan.out)).toEqual({
      code: 1,
      out: "2 runs to resume\nAsked to resume 1 run, 1 refused\n",
      err: expect.stringMatching(/^orders undo: .*"charge" was undone.*\n$/),
    });
    await reaches(2, "--state=done");
    expect(await ids("--state=failed")).toEqual(["newer", "undo"]);
  });

  test("a repeated restart restarts nothing", async () => {
    const { out } = await run("runs", "orders", "--tag=eu", "--action=restart");
    expect((await paste(out)).out).toBe("1 run to restart\nRestarted 1 run, 0 refused\n");
    await reaches(1, "--tag=eu", "--state=done");
    expect((await paste(out)).out).toBe("0 runs to restart\nRestarted 0 runs, 0 refused\n");
  });

  test("an action keeps to the named queues, and to the states that it changes", async () => {
    const { out } = await run("runs", "orders", "asks", "--action=cancel", "--yes", "--json");
    expect(JSON.parse(out)).toEqual({ action: "cancel", count: 1, changed: 1, refused: [] });
    await reaches(1, "--state=cancelled");
    expect(await ids("--state=sleeping")).toEqual(["other"]);
  });

  test("a cancel by tag goes through all its pages", async () => {
    await run("enqueue", "others", "1", "--tag=gone");
    const { code, out } = await run("runs", "--tag=gone", "--action=cancel", "--yes", "--json");
    expect([code, JSON.parse(out)]).toEqual([0, { action: "cancel", count: 1, changed: 1, refused: [] }]);
  });
});

test("enqueue refuses too many tags, and tags for plain jobs", async () => {
  await using folder = await scratch({ "worker.ts": WORKER });
  const refusal = async (...args: string[]) => (await eddy(["enqueue", ...args], { cwd: folder.path })).err;
  const many = Array.from({ length: 11 }, (_, n) => `--tag=${n}`);
  expect(await refusal("asks", "1", ...many)).toContain("at most 10");
  expect(await refusal("plain", "1", "--tag=a")).toContain("only runs have tags");
});

test("a cancel by tag takes newer runs in all queues, and fails if work may be left", async () => {
  const filters: unknown[] = [];
  using server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      if (request.method === "GET")
        return Response.json({ runs: [{ queue: "q", id: "a", state: "ready", enqueuedAt: 1e12, tags: [] }] });
      filters.push(await request.json());
      return Response.json({ changed: 2, refused: [], isIncomplete: true });
    },
  });
  expect(await eddy(["runs", "--tag=ada", "--action=cancel", "--yes", `--url=${server.url}`])).toEqual({
    code: 1,
    out: "1 run to cancel\nAsked to cancel 2 runs, 0 refused\n",
    err: expect.stringContaining("Work may be left"),
  });
  expect(filters).toEqual([{ tag: "ada" }]);
});

test("goes on after empty pages, and reports an action that fails half-way", async () => {
  using server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    async fetch(request) {
      if (request.method === "POST") {
        const { cursor } = await request.json();
        return cursor
          ? new Response("", { status: 503 })
          : Response.json({ changed: 1, refused: [], cursor: "c" });
      }
      const runs = ["a", "b"].map((id) => ({ queue: "q", id, state: "failed", enqueuedAt: 1e12, tags: [] }));
      return Response.json(request.url.includes("cursor=") ? { runs } : { runs: [], cursor: "c" });
    },
  });
  expect(await eddy(["runs", "q", "--action=redrive", "--yes", `--url=${server.url}`])).toEqual({
    code: 1,
    out: "2 runs to redrive\nRedrove 1 run, 0 refused\n",
    err: expect.stringMatching(/safe to repeat.*\n.*503\n$/),
  });
});

test.each([
  [["--tag", ""], "--tag is empty"],
  [["--action=cancel"], "needs a QUEUE or a filter"],
  [["--yes"], "--yes needs --action"],
  [["--state=done", "--action=pause"], "Cannot pause runs that are done"],
  [["--tag=a", "--action=cancel", "--limit=1"], "Remove --limit"],
  [["--tag=a", "--action=cancel", "--failures"], "not both"],
  [["--tag=a", "--action=restart", "--yes"], "restarts no run twice"],
  [["--until=1h", "--action=restart", "--yes"], "restarts no run twice"],
  [["--until=9999-01-01", "--action=restart", "--yes"], "restarts no run twice"],
  [["--since=1h", "--until=2h"], "--since must be earlier"],
])("%j is invalid usage", async (args, text) => {
  const ended = await eddy(["runs", ...args, "--broker=memory:"]);
  expect(ended).toEqual({ code: 2, out: "", err: expect.stringContaining(text) });
});

test("the printed command has no password", () => {
  const broker = "postgres://ada:hush@1@db:5432/app?password=hush&a=b";
  expect(confirmingWords([], { broker } as Parameters<typeof confirmingWords>[1], {})).toContain(
    "postgres://ada:PASSWORD@db:5432/app?password=PASSWORD&a=b",
  );
});

test("a time is a duration ago, an ISO time or Unix milliseconds", () => {
  const now = Date.UTC(2026, 11, 17, 2);
  const read = (since: string) => readFilter({ since } as Parameters<typeof readFilter>[0], now).since;
  const midnight = Date.UTC(2026, 11, 17);
  for (const text of [
    "2h",
    "2026-12-17",
    "2026-12-17T01:00+01:00",
    "2026-12-17T00:00:00.000Z",
    `${midnight}`,
  ])
    expect([text, read(text)]).toEqual([text, midnight]);
  for (const text of ["2026", `${midnight / 1000}`, "2026-02-30", "2026-12-17T09:00", "-2h", "yesterday"])
    expect(() => read(text)).toThrow(`Invalid --since "${text}"`);
});

test("a shell reads each quoted word as it was", async () => {
  const words = ["a", "a b", "it's", "$HOME `id` !*", "=a", "~", "…\\", "a\nb\t7", "\x9b1 é'\\"];
  const shell = new RunningCommand(["bash", "-c", `printf '%s|' ${words.map(shellWord).join(" ")}`], {});
  expect((await shell.ended()).out).toBe(`${words.join("|")}|`);
});
