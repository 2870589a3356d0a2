/** Tests `top`: its picture, its order, and the command on each runtime, also in a real terminal. */
import { describe, expect, test } from "bun:test";
import { join, resolve } from "node:path";
import { picture, type View } from "../../../runtimes/cli/top/picture.ts";
import { RecentReadings } from "../../../runtimes/cli/top/recent.ts";
import type { QueueReport } from "../../../src/http/monitoring/queue_reports.ts";
import type { QueueStats } from "../../../src/worker/events.ts";
import { DENO } from "../../hosts/deno/process.ts";
import { NODE } from "../../hosts/node/process.ts";
import { IMPORT_EDDY, RunningCommand, scratch, startEddy, startOnTerminal } from "./process.ts";
import { eddy } from "./warm_process.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const RUNTIMES = {
  Bun: [process.execPath, join(ROOT, "runtimes/bun/main.ts")],
  Node: [NODE, join(ROOT, "runtimes/node/main.ts")],
  Deno: [
    DENO,
    "run",
    "-A",
    "--no-check",
    "--config",
    join(ROOT, "deno.json"),
    join(ROOT, "runtimes/deno/main.ts"),
  ],
};
const SOON = ["--every", "50ms"];

function report(queue: string, sizes: Partial<QueueReport["sizes"]> = {}, stats?: Partial<QueueStats>) {
  const counters = { claims: 0, emptyClaims: 0, received: 0, acked: 0, retried: 0, dead: 0, running: 0 };
  return {
    queue,
    sizes: { ready: 0, delayed: 0, held: 0, dead: 0, paused: false, ...sizes },
    stats: stats === undefined ? null : ({ queue, ...counters, ...stats } as QueueStats),
  };
}

describe("readings", () => {
  test("are compared with those of ten seconds ago", () => {
    const recent = new RecentReadings();
    const changes = [0, 5, 10, 15, 20].map(
      (second) => recent.add([report("q", { ready: second ** 2 })], second * 1_000, 0)[0]!.perSecond?.ready,
    );
    expect(changes).toEqual([undefined, 5, 10, (225 - 25) / 10, (400 - 100) / 10]);
    expect(recent.add([report("q")], 80_000, 0)[0]!.perSecond?.ready).toBe(-400 / 60);
  });

  test("put queues first that have new dead letters, and then those whose jobs wait long", () => {
    const recent = new RecentReadings();
    const now = 1_000_000;
    const queues = (newDead: number) => [
      report("busy", { ready: 9_000, oldestAt: now - 900 }),
      report("calm"),
      report("dead", { dead: 7 }),
      report("late", { ready: 1, oldestAt: now - 60_000 }),
      report("failing", { dead: newDead }),
      report("later", { ready: 1, oldestAt: now - 70_000 }),
    ];
    const names = (newDead: number, at: number) =>
      recent.add(queues(newDead), at, now).map(({ queue }) => queue);
    expect(names(1, 0)).toEqual(["later", "late", "dead", "failing", "busy", "calm"]);
    expect(names(2, 1_000)).toEqual(["failing", "later", "late", "dead", "busy", "calm"]);
  });

  test("show a worker's work, and begin anew when the worker does", () => {
    const recent = new RecentReadings();
    const add = (at: number, stats: Partial<QueueStats>) =>
      recent.add([report("q", {}, stats)], at, 0)[0]!.worker;
    expect(add(0, { claims: 10, received: 50, running: 2 })).toEqual({ running: 2 });
    const later = {
      claims: 20,
      emptyClaims: 5,
      received: 130,
      acked: 60,
      retried: 4,
      dead: 1,
      averageMs: 12,
    };
    expect(add(10_000, later)).toEqual({
      running: 0,
      jobMs: 12,
      donePerSecond: 6,
      failedPerSecond: 0.5,
      jobsPerClaim: 16,
      claimsPerJob: 0.125,
    });
    expect(add(11_000, { claims: 1 })).toEqual({ running: 0 });
    expect(add(12_000, { claims: 2 })).toEqual({ running: 0, donePerSecond: 0, failedPerSecond: 0 });
  });
});

describe("the picture", () => {
  const plain = (_: string, text: string) => text;

  function view(names: readonly string[], fault?: string): View {
    const recent = new RecentReadings();
    const reports = (ready: number) =>
      names.map((name) => report(name, { ready, rules: { running: 3 } }, {}));
    recent.add(reports(1_000), 0, 0);
    return { source: "memory:", at: 0, queues: recent.add(reports(1_250), 10_000, 0), fault };
  }

  test("fits every terminal, and keeps the names and what is ready", () => {
    const names = Array.from({ length: 12 }, (_, i) => `${"long-name-".repeat(i)}${i}`);
    for (const fault of [undefined, "Trying again. The broker cannot be reached"]) {
      const shown = view(names, fault);
      for (let columns = 20; columns < 240; columns += 3) {
        for (const rows of [5, 10, 24]) {
          const lines = picture(shown, plain, { columns, rows });
          expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(columns);
          expect(lines.length).toBeLessThanOrEqual(rows);
          expect(lines.join("\n")).toMatch(/\nqueue .*ready.*\n0 +1,250/);
        }
      }
    }
  });

  test("shows that a queue is paused before a worker's numbers", () => {
    const recent = new RecentReadings();
    const sizes = {
      paused: true,
      pauseEndsInMs: 300_000,
      rules: { running: 1_000, perKey: { ordered: true } },
    };
    const queues = recent.add([report("emails", sizes, {})], 0, 0);
    const lineAt = (columns: number) =>
      picture({ source: "", at: 0, queues }, plain, { columns, rows: 9 })[2];
    for (const columns of [80, 110, 140, 200]) expect(lineAt(columns)).toContain("  paused, ends in 5m");
    expect(lineAt(240)).toEndWith("; at most 1,000 at a time; per key one by one, in order");
  });

  test("says how many queues have no room", () => {
    const lines = picture(view(["a", "b", "c", "d"]), plain, { columns: 80, rows: 5 });
    expect(lines.slice(2)).toEqual([
      expect.stringMatching(/^a /),
      expect.stringMatching(/^b /),
      "2 more queues",
    ]);
  });

  test("shows the age of the next job in whole units", () => {
    const recent = new RecentReadings();
    const ages = [-5, 999, 59_999, 7_200_000].map((age) => {
      const queues = recent.add([report("q", { oldestAt: 0 })], 0, age);
      return picture({ source: "", at: 0, queues }, plain)[2]!.split(/ +/)[2];
    });
    expect(ages).toEqual(["<1s", "<1s", "59s", "2h"]);
  });

  test("is red only for new dead letters, failed jobs and faults", () => {
    const red = (_: string, text: string) => (_ === "red" ? `<${text.trim()}>` : text);
    const recent = new RecentReadings();
    recent.add([report("q", { dead: 3 }, {})], 0, 0);
    const before = recent.add([report("q", { dead: 3 }, {})], 1_000, 0);
    expect(picture({ source: "", at: 0, queues: before }, red).join("\n")).not.toContain("<");
    const queues = recent.add([report("q", { dead: 4 }, { dead: 1 })], 2_000, 0);
    const lines = picture({ source: "", at: 0, queues, fault: "Trying again" }, red);
    expect(lines.join("\n").match(/<.+?>/g)).toEqual(["<Trying again>", "<4>", "<+0.5>", "<0.5>"]);
  });
});

describe("without a terminal", () => {
  test("it prints a table each time", async () => {
    await using folder = await scratch();
    const at = { cwd: folder.path };
    await eddy(["enqueue", "emails", "1", "2"], at);
    await eddy(["enqueue", "photos", "1"], at);
    const { code, out, err } = await eddy(["top", ...SOON, "--count", "2"], at);
    const table = "[-\\dT:]+Z  2 queues  sqlite:eddy\\.sqlite\nqueue +ready .+\nemails +2 .+\nphotos +1 .+\n";
    expect([code, err]).toEqual([0, ""]);
    expect(out).toMatch(new RegExp(`^(${table}){2}$`));
    const named = await eddy(["top", "photos", "photos", "--count", "1"], at);
    expect(named.out).toMatch(/ 1 queue .+\n.+\nphotos .+\n$/);
  });

  test("with --json it prints a line each time", async () => {
    await using folder = await scratch();
    const at = { cwd: folder.path };
    await eddy(["enqueue", "emails", "1", "2"], at);
    const { out } = await eddy(["top", ...SOON, "--count", "2", "--json"], at);
    const [first, second, ...more] = out.trim().split("\n");
    expect(JSON.parse(first!)).toMatchObject({
      at: expect.any(Number),
      queues: [{ queue: "emails", ready: 2 }],
    });
    expect(JSON.parse(second!).queues[0].perSecond).toEqual({ ready: 0, delayed: 0, held: 0, dead: 0 });
    expect(more).toEqual([]);
  });

  test.each(Object.entries(RUNTIMES))("on %s it ends when its reader does", async (_, start) => {
    await using folder = await scratch();
    await eddy(["enqueue", "emails", "1"], { cwd: folder.path });
    const call = [...start, "top", ...SOON].map((word) => `'${word}'`).join(" ");
    await using pipe = new RunningCommand(["bash", "-c", `${call} | head -n 1`], { cwd: folder.path });
    expect(await pipe.exited()).toMatchObject({ code: 0, out: expect.stringContaining("1 queue"), err: "" });
  });

  test("a queue that is created later appears with its numbers", async () => {
    await using folder = await scratch();
    const at = { cwd: folder.path };
    await eddy(["enqueue", "emails", "1"], at);
    await Bun.write(
      folder.file("worker.ts"),
      `${IMPORT_EDDY}
       export const jobs = createJobs({ queues: [queue("photos").handle(() => {})] });`,
    );
    await using top = startEddy(["top", ...SOON], at);
    await top.outputs(/\nphotos +not created yet\n/);
    await eddy(["enqueue", "photos", "1", "2"], at);
    await top.outputs(/\nphotos +2 /);
    top.signal("SIGTERM");
    expect((await top.ended()).code).toBe(0);
  });
});

describe("with --url", () => {
  const TOKEN = "hush-token-77d1";

  test("it shows what the worker does", async () => {
    await using folder = await scratch();
    await Bun.write(
      folder.file("worker.ts"),
      `${IMPORT_EDDY}
       const handler = () => {};
       export const jobs = createJobs({ queues: [queue("emails").handle(handler), queue("photos").handle(handler)] });`,
    );
    const env = { EDDY_HTTP_TOKEN: TOKEN };
    await using worker = startEddy(["worker", "--http", "0"], { cwd: folder.path, env });
    const [, url = ""] = await worker.outputs(/url=(http:\S+)/);
    await using top = startEddy(["top", "emails", "--url", url, ...SOON], { env });
    await top.outputs(/\nqueue .+ done\/s .+\nemails +0 /);
    await eddy(["enqueue", "emails", "1", "2", "3"], { cwd: folder.path });
    await top.outputs(/\nemails +0 .* \d\S* +0 +\S+ms +\d\S* +\d\S*\n/);
    expect(top.out).not.toContain("photos");

    const asked = (args: readonly string[], token = TOKEN) =>
      eddy(["top", "--url", url, "--count", "1", ...args], { env: { EDDY_HTTP_READ_TOKEN: token } });
    expect((await asked([])).out).toContain("  2 queues  ");
    expect(await asked([], "hush")).toEqual({
      code: 1,
      out: "",
      err: `${new URL(url).origin} refused the token. Set EDDY_TOKEN, EDDY_HTTP_TOKEN or EDDY_HTTP_READ_TOKEN to the worker's\n`,
    });
    expect((await asked(["email"])).err).toBe('The worker has no queue "email". Did you mean "emails"?\n');

    worker.signal("SIGTERM");
    await top.outputs(/\nTrying again\. Cannot reach http:.+\nqueue /);
  });

  test("it says if there is no worker", async () => {
    using other = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => new Response("hello") });
    const other404 = await eddy(["top", "--url", `http://127.0.0.1:${other.port}/`]);
    expect([other404.code, other404.err]).toEqual([
      1,
      `http://127.0.0.1:${other.port} is not the HTTP API of a worker. Correct --url\n`,
    ]);
    await other.stop(true);
    const none = await eddy(["top", "--url", `http://127.0.0.1:${other.port}`]);
    expect([none.code, none.err]).toEqual([
      1,
      `Cannot reach http://127.0.0.1:${other.port}. Is a worker with --http running there?\n`,
    ]);
  });
});

describe("in a terminal", () => {
  /** Prints the terminal's modes after the command, as far as they matter. */
  const MODES =
    "echo \"code $?\"; stty -a | tr ' ;' '\\n\\n' | grep -xE '.?(icanon|echo|isig)' | tr '\\n' ' '";

  async function inTerminal(start: readonly string[], end: (top: RunningCommand) => void) {
    await using folder = await scratch();
    await eddy(["enqueue", "emails", "1"], { cwd: folder.path });
    const call = [...start, "top", ...SOON].map((word) => `'${word}'`).join(" ");
    const shell = `stty cols 60 rows 10; ${call}; ${MODES}`;
    await using top = startOnTerminal(shell, { cwd: folder.path });
    await top.outputs(/\nemails +1 .+\nemails +1 /s);
    end(top);
    const { out } = await top.exited();
    const shown = out.replaceAll("\x1b", "^").replaceAll(/\r+\n/g, "\n");
    expect(shown).toMatch(
      /\^\[\?1049h\^\[\?25l\^\[H.+ 1 queue {2}q quits .+\^\[K\n.*queue.+\nemails +1 .+\^\[K\^\[J\^\[H/,
    );
    // The last picture stays, and the terminal is as before.
    expect(shown).toMatch(/\^\[J\^\[\?25h\^\[\?1049l[^^]+ 1 queue .+\n.+\nemails +1 .+\ncode 0\n/);
    const modes = shown.slice(shown.lastIndexOf("code 0\n") + 7).trim();
    expect(modes.split(" ").sort()).toEqual(["echo", "icanon", "isig"]);
  }

  test.each(Object.entries(RUNTIMES))("on %s it ends with q, and restores the terminal", async (_, start) => {
    await inTerminal(start, (top) => top.write("q"));
  });

  test("Ctrl-C ends it too", async () => {
    await inTerminal(RUNTIMES.Bun, (top) => top.write("\x03"));
  });
});
