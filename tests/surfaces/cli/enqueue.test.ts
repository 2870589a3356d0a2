/** Tests `enqueue` with arguments and NDJSON, invalid jobs, and the commands for operators. */
import { Database } from "bun:sqlite";
import { describe, expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { IMPORT_EDDY, RunningCommand, scratch, startEddy, startOnTerminal } from "./process.ts";
import { eddy } from "./warm_process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const EXAMPLE = join(ROOT, "examples/worker.ts");
const GOOD = '{"to":"ada@example.com","subject":"hi"}';

describe("arguments", () => {
  test("are jobs, enqueued unchanged with the given options", async () => {
    await using folder = await scratch();
    const body = '{ "to": "ada@example.com", "n": 12345678901234567890 }';
    const options = ["--id", "one", "--delay", "1h", "--priority", "high", "--header", "Trace=a=b"];
    const sent = await eddy(["enqueue", "emails", body, ...options, "--json"], { cwd: folder.path });
    expect([sent.code, sent.err]).toEqual([0, ""]);
    expect(JSON.parse(sent.out)).toEqual({ accepted: 1, duplicates: 0, rejected: 0, ids: ["one"] });
    const again = await eddy(["enqueue", "emails", body, ...options], { cwd: folder.path });
    expect([again.code, again.out]).toEqual([0, "emails: 0 accepted, 1 duplicate, 0 rejected\n"]);
    const peek = await eddy(["peek", "emails", "--state", "delayed", "--bodies", "--json"], {
      cwd: folder.path,
    });
    expect(JSON.parse(peek.out)).toMatchObject({
      id: "one",
      body,
      priority: "high",
      headers: { trace: "a=b" },
    });
  });

  test("that are invalid are reported without being quoted, and the others are enqueued", async () => {
    await using folder = await scratch();
    const bodies = [GOOD, '{"to":"hush","subject":"hi"}', "{hush", GOOD];
    const { code, out, err } = await eddy(["enqueue", "emails", ...bodies, "--worker", EXAMPLE], {
      cwd: folder.path,
    });
    expect([code, out]).toEqual([1, "emails: 2 accepted, 2 rejected\n"]);
    expect(err).toMatch(
      /^body 2: The body does not fit the queue's schema at: to \(Invalid email\)\nbody 3: The body is not valid JSON\. .+\n$/,
    );
    expect(err).not.toContain("hush");
  });

  test("need a key if the worker's queue has limits.perKey, as lines do", async () => {
    await using folder = await scratch();
    await Bun.write(
      folder.file("worker.ts"),
      `import { createJobs, queue } from ${JSON.stringify(join(ROOT, "runtimes/app/mod.ts"))};
      const syncs = queue("syncs").handle(() => {}, { limits: { perKey: { ordered: true } } });
      export default createJobs({ queues: [syncs] });`,
    );
    const enqueue = (...args) =>
      eddy(["enqueue", "syncs", "--worker", "worker.ts", ...args], { cwd: folder.path, input: "1\n" });
    for (const { code, err } of [await enqueue("1"), await enqueue()]) {
      expect(code).not.toBe(0);
      expect(err).toContain("Missing key");
    }
    expect((await enqueue("1", "--key", "acme")).out).toStartWith("syncs: 1 accepted, 0 rejected");
  });

  test("are JSON unless --codec says otherwise", async () => {
    await using folder = await scratch();
    expect((await eddy(["enqueue", "notes", "plain"], { cwd: folder.path })).code).toBe(1);
    expect((await eddy(["enqueue", "notes", "plain", "--codec", "text"], { cwd: folder.path })).code).toBe(0);
    const both = await eddy(["enqueue", "emails", GOOD, "--codec", "text", "--worker", EXAMPLE], {
      cwd: folder.path,
    });
    expect(both.code).toBe(2);
  });

  test("that are too large are rejected", async () => {
    await using folder = await scratch();
    const { code, err } = await eddy(["enqueue", "q", '"hush"', "--max-body-bytes", "5"], {
      cwd: folder.path,
    });
    expect([code, err]).toEqual([
      1,
      "body 1: The body is larger than 5 bytes. Raise the limit with --max-body-bytes\n",
    ]);
  });
});

describe("the summary", () => {
  test("has the id of a single job", async () => {
    await using folder = await scratch();
    const run = (args: string[], input?: string) =>
      eddy(["enqueue", "q", ...args], { cwd: folder.path, ...(input === undefined ? {} : { input }) });
    expect((await run(["1", "--id", "one"])).out).toBe("q: 1 accepted, 0 rejected (id one)\n");
    const [, id] = /^q: 1 accepted, 0 rejected \(id (\S+)\)\n$/.exec((await run([], "2\n")).out) ?? [];
    const ready = await eddy(["peek", "q", "--json"], { cwd: folder.path });
    const ids = ready.out.trimEnd().split("\n");
    expect(ids.map((line) => JSON.parse(line).id)).toEqual(["one", id]);
    expect((await run(["3", "4"])).out).toBe("q: 2 accepted, 0 rejected\n");
  });

  test("as JSON has the ids in order, but only the first 1,000 for standard input", async () => {
    await using folder = await scratch();
    const json = async (args: string[], count: number) => {
      const input = Array.from({ length: count }, (_, n) => n).join("\n");
      return JSON.parse((await eddy(["enqueue", "q", ...args, "--json"], { cwd: folder.path, input })).out);
    };
    const few = await json([], 3);
    const peeked = await eddy(["peek", "q", "--json"], { cwd: folder.path });
    const ids = peeked.out.trimEnd().split("\n");
    expect(few).toEqual({
      accepted: 3,
      duplicates: 0,
      rejected: 0,
      ids: ids.map((line) => JSON.parse(line).id),
    });
    expect((await json(["1", "{", "2"], 0)).ids).toHaveLength(2);
    const many = await json([], 2_500);
    expect([many.accepted, new Set(many.ids).size]).toEqual([2_500, 1_000]);
  });
});

describe("NDJSON", () => {
  test("an invalid line is reported, the others are enqueued, and the exit code is 1", async () => {
    await using folder = await scratch();
    const lines = Array.from({ length: 3_000 }, (_, i) => (i === 16 ? "{hush" : `{"n":${i}}`));
    const { code, out, err } = await eddy(["enqueue", "tasks"], {
      cwd: folder.path,
      input: lines.join("\n"),
    });
    expect([code, out]).toEqual([1, "tasks: 2999 accepted, 1 rejected\n"]);
    expect(err).toMatch(/^line 17: The body is not valid JSON\. .+\n$/);
    expect(err).not.toContain("hush");
    const stats = await eddy(["stats", "tasks", "--json"], { cwd: folder.path });
    expect(JSON.parse(stats.out)).toMatchObject([{ queue: "tasks", ready: 2_999 }]);
  });

  test("with --ids the input can be sent again, and only missing jobs are added", async () => {
    await using folder = await scratch();
    const run = async (input: string) => {
      const { code, out } = await eddy(["enqueue", "q", "--ids", "file-7", "--json"], {
        cwd: folder.path,
        input,
      });
      return { code, ...JSON.parse(out) };
    };
    // The number is that of the line, whatever happened to the lines before it.
    const first = { accepted: 2, duplicates: 0, rejected: 1, ids: ["file-7.1", "file-7.3"] };
    expect(await run("1\n{\n3\n")).toEqual({ code: 1, ...first });
    const again = { accepted: 1, duplicates: 2, rejected: 0, ids: ["file-7.1", "file-7.2", "file-7.3"] };
    expect(await run("1\n2\n3\n")).toEqual({ code: 0, ...again });
    const { out } = await eddy(["stats", "q", "--json"], { cwd: folder.path });
    expect(JSON.parse(out)).toMatchObject([{ queue: "q", ready: 3 }]);
  });

  test("a line that is too large is reported too", async () => {
    await using folder = await scratch();
    const input = `1\n"${"x".repeat(50)}"\n2`;
    const { code, out, err } = await eddy(["enqueue", "q", "--max-body-bytes", "40"], {
      cwd: folder.path,
      input,
    });
    expect([code, out]).toEqual([1, "q: 2 accepted, 1 rejected\n"]);
    expect(err).toBe("line 2: The body is larger than 40 bytes. Raise the limit with --max-body-bytes\n");
  });

  test("lines are enqueued as they arrive, not only at the end", async () => {
    await using folder = await scratch();
    await using command = startEddy(["enqueue", "q"], { cwd: folder.path });
    for (const n of [1, 2, 3]) {
      command.write(`${n}\n`);
      const deadline = performance.now() + 90_000;
      for (let ready = 0; ready < n;) {
        const { code, out } = await eddy(["stats", "q", "--json"], { cwd: folder.path });
        ready = code === 0 ? JSON.parse(out)[0].ready : 0;
        if (performance.now() > deadline)
          throw new Error(`Line ${n} was not taken in while the input is open`);
      }
    }
    expect(await command.ended()).toEqual({ code: 0, out: "q: 3 accepted, 0 rejected\n", err: "" });
  });

  test("a slow reader gets all output, and a reader that leaves causes no error", async () => {
    await using folder = await scratch();
    const input = Array.from({ length: 4_000 }, (_, i) => `{"n":${i},"pad":"${"x".repeat(100)}"}`).join("\n");
    await eddy(["enqueue", "q"], { cwd: folder.path, input });
    const main = `'${process.execPath}' '${join(ROOT, "runtimes/bun/main.ts")}'`;
    const call = `${main} peek q --limit 4000 --bodies --json; echo "code $?" >&2`;
    // The shell reads each byte, much slower than the command prints.
    const count = "n=0; while read -r line; do n=$((n+1)); done; echo $n";
    await using slow = new RunningCommand(["sh", "-c", `(${call}) | (${count})`], { cwd: folder.path });
    expect(await slow.ended()).toEqual({ code: 0, out: "4000\n", err: "code 0\n" });
    await using shell = new RunningCommand(["sh", "-c", `(${call}) | head -n 1`], { cwd: folder.path });
    const { out, err } = await shell.ended();
    expect(out.trimEnd().split("\n")).toHaveLength(1);
    expect(err).toBe("code 0\n");
  });

  test("if a schema throws, its line is rejected without the error's text", async () => {
    await using folder = await scratch();
    await Bun.write(
      folder.file("worker.ts"),
      `${IMPORT_EDDY}
       const validate = (value) => { if (value === 2) throw "hush"; return { value }; };
       const body = { "~standard": { version: 1, vendor: "test", validate } };
       export const jobs = createJobs({ queues: [queue("q", { body }).handle(() => {})] });`,
    );
    const { code, out, err } = await eddy(["enqueue", "q", "--worker", "worker.ts"], {
      cwd: folder.path,
      input: "1\n2\n3\n",
    });
    expect([code, out]).toEqual([1, "q: 2 accepted, 1 rejected\n"]);
    expect(err).toBe(
      "line 2: The queue's schema threw an error instead of returning issues. Fix the schema\n",
    );
  });

  test.each(["", "\n\n"])("input without a job (%p) is reported, with exit code 1", async (input) => {
    await using folder = await scratch();
    const err = "Nothing to enqueue: pass a BODY, or one job per line on standard input\n";
    expect(await eddy(["enqueue", "q"], { cwd: folder.path, input })).toEqual({
      code: 1,
      out: "q: 0 accepted, 0 rejected\n",
      err,
    });
    expect(await eddy(["enqueue", "q", "--json"], { cwd: folder.path, input })).toEqual({
      code: 1,
      out: '{"accepted":0,"duplicates":0,"rejected":0,"ids":[]}\n',
      err,
    });
  });

  test("progress is shown only on a terminal", async () => {
    await using folder = await scratch();
    await Bun.write(folder.file("in.ndjson"), "1\n2\nhush\n");
    const main = join(ROOT, "runtimes/bun/main.ts");
    const call = `'${process.execPath}' '${main}' enqueue q < in.ndjson`;
    await using onTerminal = startOnTerminal(call, { cwd: folder.path });
    const seen = await onTerminal.ended();
    expect(seen.code).toBe(1);
    expect(seen.out).toContain(`\r\x1b[K${"━".repeat(24)} 2 accepted, 1 rejected`);
    expect(seen.out).toContain("line 3: ");
    await using piped = new RunningCommand(["sh", "-c", call], { cwd: folder.path });
    const plain = await piped.ended();
    expect(plain.out + plain.err).not.toContain("\r");
  });

  test("on a terminal without a BODY, the command exits instead of waiting", async () => {
    await using folder = await scratch();
    const call = `'${process.execPath}' '${join(ROOT, "runtimes/bun/main.ts")}' enqueue q`;
    await using onTerminal = startOnTerminal(call, { cwd: folder.path });
    const { code, out } = await onTerminal.exited();
    expect(code).toBe(2);
    expect(out).toContain("pass a BODY, or one job per line on standard input");
  });
});

describe("commands for operators", () => {
  test("stats without a QUEUE shows all queues of the broker, and those of the worker", async () => {
    await using folder = await scratch();
    const run = (...args: string[]) => eddy(args, { cwd: folder.path });
    await run("enqueue", "photos", "1", "2");
    await run("pause", "emails");
    using database = new Database(folder.file("eddy.sqlite"));
    database.run("INSERT INTO eddy_queues (name) VALUES ('of another program')");
    expect((await run("stats")).out).toMatch(/^queue .+\nemails .+ paused\nphotos +2 +0 +0 +0\n$/);
    await Bun.write(
      folder.file("worker.ts"),
      `${IMPORT_EDDY}
       export const jobs = createJobs({ queues: [queue("reports").handle(() => {})] });`,
    );
    const names = async (...args: string[]) =>
      JSON.parse((await run("stats", "--json", ...args)).out).map((one: { queue: string }) => one.queue);
    expect(await names("--any-queue")).toEqual(["emails", "photos"]);
    expect(await names()).toEqual(["reports", "emails", "photos"]);
    // A misspelt name creates no queue.
    for (const command of ["dead", "peek", "resume"]) {
      expect(await run(command, "emials", "--any-queue")).toEqual({
        code: 1,
        out: "",
        err: 'There is no queue "emials". Did you mean "emails"?\n',
      });
    }
    expect((await run("stats", "emials", "--any-queue")).out).toContain("not created yet");
    expect(await names("--any-queue")).toEqual(["emails", "photos"]);
    expect((await run("stats", "--any-queue", "--broker", "memory:")).out).toBe("There are no queues yet\n");
  });

  test("show dead letters with their reasons, requeue and delete them, and pause a queue", async () => {
    await using folder = await scratch();
    const run = (...args: string[]) => eddy(args, { cwd: folder.path });
    await Bun.write(
      folder.file("worker.ts"),
      `${IMPORT_EDDY}
       export const jobs = createJobs({ queues: [queue("q").handle((job) => job.deadLetter("gone\\n\\u001b[31mred"))] });`,
    );
    await run("enqueue", "q", '"hush"', "--id", "a");
    await run("enqueue", "q", '"hush"', "--id", "b");
    expect((await run("pause", "q")).out).toBe("Paused q\n");
    expect((await run("stats", "q")).out).toMatch(/^q\s+2\s+0\s+0\s+0\s+paused$/m);
    const paused = await run("drain");
    expect(paused.out).toMatch(
      /^Ran 0 jobs in \d+ ms\. The queues with ready jobs are paused\. Left: 2 ready\n$/,
    );
    expect(paused.code).toBe(3);
    expect((await run("resume", "q", "--json")).out).toBe('{"queue":"q","paused":false}\n');
    await run("enqueue", "q", "1", "--delay", "1h");
    const drained = await run("drain");
    expect(drained.out).toMatch(
      /^Ran 2 jobs in \d+ ms: 2 failed\. .+\. Left: 1 delayed, the next due in 5[89]m\n$/,
    );
    // So that a cron job's monitoring notices.
    expect(drained.code).toBe(4);
    expect(drained.out + drained.err).not.toContain("hush");

    const dead = await run("dead", "q");
    expect(dead.out).toMatch(/^a {2}attempts 1 of 16, failed .+Z: gone\\n\\x1b\[31mred\nb /);
    expect(dead.out).not.toContain("hush");
    expect((await run("dead", "q", "--bodies", "--limit", "1")).out).toContain('\n  "hush"\n');
    const newest = await run("dead", "q", "--newest", "--limit", "1");
    expect(newest.out).toMatch(/^b /);
    expect((await run("dead", "q", "--search", "RED", "--newest")).out).toMatch(/^b .+\na .+\n$/);
    expect((await run("dead", "q", "--search", "blue")).out).toBe(
      "No dead letters with this text in their id, key or error\n",
    );
    expect((await run("peek", "q", "--search", "blue")).out).toContain("errors of runs were not searched");
    expect(await run("redrive", "q", "c", "b", "b")).toEqual({
      code: 1,
      out: "Redrove 1 job\n",
      err: '"c" is not a dead letter\n',
    });
    expect((await run("clear", "q", "--state", "dead", "--state", "delayed")).out).toBe("Deleted 2 jobs\n");
    const stats = await run("stats", "q", "--json");
    expect(JSON.parse(stats.out)).toMatchObject([{ ready: 1, dead: 0 }]);
  });

  test("report IDs that are not dead letters, and limit a redrive of all", async () => {
    await using folder = await scratch();
    const run = (...args: string[]) => eddy(args, { cwd: folder.path });
    await Bun.write(
      folder.file("worker.ts"),
      `${IMPORT_EDDY}
       export const jobs = createJobs({ queues: [queue("q").handle((job) => job.deadLetter("gone"))] });`,
    );
    for (const id of ["a", "b", "c", "d"]) await run("enqueue", "q", "1", "--id", id);
    await run("drain");
    const some = await run("redrive", "q", "a", "x", "b", "\u001b[31m", "--json");
    expect([some.code, JSON.parse(some.out)]).toEqual([
      1,
      { queue: "q", redriven: 2, absent: ["x", "\u001b[31m"] },
    ]);
    expect(some.err).toBe('"x" is not a dead letter\n"\\x1b[31m" is not a dead letter\n');
    expect(await run("redrive", "q", "c")).toEqual({ code: 0, out: "Redrove 1 job\n", err: "" });
    await run("drain");
    expect((await run("redrive", "q", "--limit", "3")).out).toBe("Redrove 3 jobs\n");
    expect((await run("redrive", "q", "--json")).out).toBe('{"queue":"q","redriven":1}\n');
  });
});
