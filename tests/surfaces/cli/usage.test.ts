/** Help, and errors for invalid usage. */

import { describe, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import manifest from "../../../package.json";
import { RunningCommand, scratch, startEddy } from "./process.ts";
import { eddy } from "./warm_process.ts";

const COMMANDS = [
  "init",
  "worker",
  "enqueue",
  "drain",
  "stats",
  "top",
  "peek",
  "dead",
  "job",
  "result",
  "cancel",
  "run-now",
  "signal",
  "send",
  "restart",
  "delete",
  "groups",
  "redrive",
  "pause",
  "resume",
  "limit",
  "clear",
  "erase",
  "schedules",
  "check",
  "doctor",
  "demo",
];
const ROOT = resolve(import.meta.dir, "../../..");
const EXAMPLE = join(ROOT, "examples/worker.ts");

describe("help", () => {
  test("lists every command", async () => {
    const { code, out, err } = await eddy(["--help"]);
    expect([code, err]).toEqual([0, ""]);
    for (const command of COMMANDS) expect(out).toMatch(new RegExp(`^  ${command}\\b`, "m"));
    const bare = await eddy([]);
    expect([bare.code, bare.out]).toEqual([2, ""]);
    expect(bare.err).toBe(out);
  });

  test.each(COMMANDS)(
    "%s --help shows every flag with its default, and fits on a screen",
    async (command) => {
      // In a new process, because each command has to load alone.
      await using help = startEddy([command, "x", "--help"]);
      const { code, out, err } = await help.ended();
      expect([code, err]).toEqual([0, ""]);
      const module = (await import(join(ROOT, `runtimes/cli/commands/${command.replace("-", "_")}.ts`))) as {
        default: { flags: Record<string, { kind: string; default?: unknown }> };
      };
      for (const [name, flag] of Object.entries(module.default.flags)) {
        if ("aliasOf" in flag) continue;
        expect(out).toMatch(new RegExp(`^  --${name}\\b`, "m"));
        if (flag.default !== undefined) expect(out.replace(/\s+/g, " ")).toContain(`default ${flag.default}`);
      }
      const exits = /\nExit codes:\n((?: {2}.+\n)+)/.exec(out)?.[1] ?? "";
      for (const line of ["0", "1", "2        invalid usage", command === "drain" ? "3" : ""]) {
        const [code, ...text] = line.split(/ {2,}/);
        if (code) expect(exits).toMatch(new RegExp(`^ {2}${code} +${text.join("")}`, "m"));
      }
      expect(out).toContain("--help");
      expect(out).toContain("Usage: bun --bun eddy ");
      for (const line of out.split("\n")) expect(line.length).toBeLessThanOrEqual(110);
      expect(out.split("\n").length, "lines, to fit on a screen").toBeLessThanOrEqual(40);
    },
  );

  test("-h prints it too, except after --", async () => {
    expect(await eddy(["-h"])).toEqual(await eddy(["--help"]));
    expect(await eddy(["enqueue", "q", "-h"])).toEqual(await eddy(["enqueue", "--help"]));
    await using folder = await scratch();
    const sent = await eddy(["enqueue", "q", "--codec", "text", "--", "-h"], { cwd: folder.path });
    expect([sent.code, sent.out]).toEqual([0, expect.stringContaining("1 accepted")]);
  });

  test("`help COMMAND` prints it too", async () => {
    expect(await eddy(["help", "stats"])).toEqual(await eddy(["stats", "--help"]));
    expect(await eddy(["help"])).toEqual(await eddy(["--help"]));
    expect((await eddy(["help", "hush"])).code).toBe(2);
  });

  test("--version prints the package's version", async () => {
    for (const flag of ["--version", "-v"])
      expect(await eddy([flag])).toEqual({ code: 0, out: `${manifest.version}\n`, err: "" });
  });

  test("names the scripts of package.json", async () => {
    const scripts = manifest.scripts as Record<string, string>;
    for (const command of ["worker", "enqueue", "drain", "stats", "demo"]) {
      expect(scripts[command]).toBe(`${scripts.eddy} ${command}`);
    }
    for (const args of [["stats"], ["eddy", "redrive"], ["redis-http"]]) {
      await using run = new RunningCommand([process.execPath, "run", ...args, "--help"], { cwd: ROOT });
      const { code, out } = await run.ended();
      expect(code).toBe(0);
      const [script, ...rest] = args;
      expect(out).toContain(`Usage: ${["npm run", script, "--", ...rest].join(" ")}`);
    }
  });
});

test("package.json's scripts use exec, so that signals reach the program", () => {
  for (const [name, script] of Object.entries(manifest.scripts)) {
    if (/\bbun \S+\.ts\b/.test(script)) expect(`${name}: ${script}`).toStartWith(`${name}: exec bun `);
  }
});

describe("invalid usage exits with 2, says what is wrong and points to --help", () => {
  const wrong: [string[], string][] = [
    [["enqueue", "emails", "{}", "--hush"], "Unknown flag --hush. Use one of --broker, --url, --worker"],
    [["enqueue", "emails", "{}", "-x"], "Unknown flag -x. Use one of "],
    [["enqueue", "emails", "-573"], "A negative number looks like a flag. Put it after all flags and --"],
    [["stats", "--constructor"], "Unknown flag --constructor. Use one of "],
    [["drain", "--max-job", "5"], 'Unknown flag --max-job. Did you mean "--max-jobs"?'],
    [["drain", "--max", "5"], "Unknown flag --max. Use one of --max-time, --max-requests, --max-jobs\n"],
    [["drain", "--max-ms", "5"], "Unknown flag --max-ms. Use --max-time, with a unit such as 500ms\n"],
    [["enqueue", "emails", "{}", "--delay-ms=5"], "Unknown flag --delay-ms. Use --delay, with a unit"],
    [["demo", "--broker", "memory:"], "Only `demo prefetch` takes --broker\n"],
    [["worker", "--port", "80"], 'Unknown flag --port. Did you mean "--http"?\n'],
    [
      ["stats", "--broker", "jobs/eddy.db"],
      "Invalid --broker: unknown kind of broker. Did you mean sqlite:jobs/eddy.db?\n",
    ],
    [
      ["enqueue", "emails", "1", "--delay", "5"],
      'Invalid --delay "5": expected a number and a unit, such as',
    ],
    [["worker", "--concurency", "4"], "Unknown flag --concurency. Set concurrency in the worker's file: "],
    [["drain", "--max-attempts=3"], "Unknown flag --max-attempts. Set maxAttempts in the worker's file: "],
    [["drain", "--max-time", "0s"], 'Invalid --max-time "0s": expected a duration of 1ms or more'],
    [["drain", "--max-time", "-5s"], 'Invalid --max-time "-5s": expected a number and a unit, such as 500ms'],
    [["drain", "--max-jobs=1e3"], 'Invalid --max-jobs "1e3": expected a whole number of jobs, 1 or more'],
    [["drain", "--max-jobs"], "--max-jobs needs a value"],
    [["drain", "--max-jobs", "--json"], "--max-jobs needs a value"],
    [["drain", "--max-jobs=1", "--max-jobs=2"], "--max-jobs is given twice"],
    [["drain", "--json=yes"], "--json takes no value"],
    [
      ["enqueue", "emails", "{}", "--priority", "urgent"],
      'Invalid --priority "urgent": expected one of "high", "normal", "low"',
    ],
    [["enqueue"], "Missing argument: QUEUE\n"],
    [["enqueue", "e/mails", "{}"], "Invalid QUEUE: expected 1 to 100 of A-Z"],
    [["enqueue", "emails", "1", "2", "--id", "x"], "--id needs exactly one BODY"],
    [["enqueue", "emails", "--id", "x"], "For jobs on standard input, use --ids"],
    [["enqueue", "emails", "1", "--ids", "x"], "--ids is for jobs on standard input. For a BODY, use --id"],
    [["enqueue", "emails", "--ids", "x", "--id", "y"], "Use either --id (for one BODY) or --ids"],
    [["enqueue", "emails", "--ids", "a\nb"], "Invalid --ids (3 characters): expected 1 to 183 characters"],
    [
      ["enqueue", "emails", "--ids", "x".repeat(184)],
      "Invalid --ids (184 characters): expected 1 to 183 characters",
    ],
    [["enqueue", "emails", "1", "--id", "a\nb"], "Invalid --id (3 characters): expected a text of 1 to 200"],
    [
      ["enqueue", "emails", "1", "--expires", "600"],
      'Invalid --expires "600": expected a number and a unit, such as 500ms, 90s, 1h30m, 1.5h or 3 days',
    ],
    [["enqueue", "emails", "1", "--unique", "latest"], "--unique needs --id (for one BODY) or --ids"],
    [
      ["enqueue", "emails", "1", "--key", "a\nb"],
      "Invalid --key (3 characters): expected a text of 1 to 200",
    ],
    [["pause", "emails", "--for", "600"], 'Invalid --for "600": expected a number and a unit'],
    [["job", "emails"], "Missing argument: ID\n"],
    [["cancel", "emails", "1", "2"], "Too many arguments: expected one QUEUE and one ID\n"],
    [["erase", "--yes"], "Missing --key: expected the key to erase\n"],
    [["erase", "--key=", "--yes"], "--key is empty"],
    [["erase", "emails", "--key=acme", "--yes"], "Too many arguments: erase covers every queue"],
    [["run-now", "emails"], "Missing argument: ID, or --retrying\n"],
    [["run-now", "emails", "a", "--key=acme"], "Use --key with --retrying\n"],
    [["run-now", "emails", "a", "--retrying"], "Use either --retrying or an ID, not both\n"],
    [["run-now", "emails", "a\nb"], "Invalid ID: expected a text of 1 to 200 characters"],
    [["enqueue", "emails", "1", "--header", "no-value"], "Invalid --header: expected NAME=VALUE"],
    [
      ["enqueue", "emails", "1", "--header", "x:y=1"],
      "Invalid --header.… (a string): expected a name of letters, digits, _ and -, which does not begin with eddy-",
    ],
    [
      ["enqueue", "emails", "1", "--header", "x=ü"],
      "Invalid --header.x (a string): expected printable ASCII text of at most 4,000 characters",
    ],
    [["enqueue", "emails", "1", "--header", "a=b", "--header", "A=c"], "--header a is given twice"],
    [["enqueue", "emails", "1", "--broker", "memory:"], "Cannot enqueue to memory:"],
    [["clear", "emails"], "Missing --state: expected one of ready, delayed, failed, done\n"],
    [
      ["clear", "emails", "--state", "held"],
      'Invalid --state "held": expected one of "ready", "delayed", "failed", "done"',
    ],
    [["dead", "emails", "more"], "Too many arguments: expected one QUEUE\n"],
    [["worker", "nowhere.ts"], "Invalid FILE: nowhere.ts does not exist\n"],
    [["worker", "."], "Invalid FILE: . is a folder\n"],
    [["worker", ""], "Invalid FILE: it is empty\n"],
    [["worker", "/dev/null"], "Invalid FILE: /dev/null is not a regular file\n"],
    [["worker", EXAMPLE, "--max-body-bytes", "9"], "--max-body-bytes needs --http\n"],
    [["stats", "emails", "--broker", ""], "--broker is empty"],
    [["top", "--url", "localhost:8787"], "Invalid --url: expected the address of a worker, such as http://"],
    [["top", "--url", "http://me:-573@localhost"], "Invalid --url: it contains credentials. Put the token"],
    [["top", "--url", "http://localhost", "--any-queue"], "Use either --url or the flags for a broker"],
    [["enqueue", "emails", "1", "--delay="], "--delay is empty"],
    [["redrive", "emails", "a", ""], "Invalid ID: it is empty\n"],
    [["worker", join(ROOT, "examples")], `examples is a folder. Did you mean ${EXAMPLE}?\n`],
    [["drain"], "No worker found: create ./worker.ts, or pass FILE\n"],
    [["drain", EXAMPLE, "emails"], "Too many arguments: expected one FILE\n"],
    [["demo", "fast"], "Unknown demo. Did you mean `demo prefetch`?\n"],
    [["stats", "--worker", "nowhere.ts"], "Invalid --worker: nowhere.ts does not exist\n"],
    [["dead", "emails", "--worker", "."], "Invalid --worker: . is a folder\n"],
    [
      ["worker", EXAMPLE, "--http", "x:y", "--broker", "memory:"],
      'Invalid address "x:y": expected PORT or HOST:PORT, such as 127.0.0.1:8787\n',
    ],
    [["redrive", "emails", "a", "--limit", "1"], "Use either --limit or IDs, not both\n"],
  ];
  test.each(wrong)("%p", async (args, text) => {
    await using folder = await scratch();
    const { code, out, err } = await eddy(args, { cwd: folder.path });
    expect([code, out]).toEqual([2, ""]);
    expect(err).toContain(text);
    expect(err).toMatch(/^(--|[A-Z]).+\nSee `bun --bun eddy .+ --help`\.\n$/);
    expect(err).not.toContain("-573");
  });

  test("a negative number after -- is a body", async () => {
    await using folder = await scratch();
    const { code, out } = await eddy(["enqueue", "q", "--id", "x", "--", "-573"], { cwd: folder.path });
    expect([code, out]).toEqual([0, "q: 1 accepted, 0 rejected (id x)\n"]);
    const peek = await eddy(["peek", "q", "--bodies", "--json"], { cwd: folder.path });
    expect(JSON.parse(peek.out).body).toBe("-573");
  });

  test("a missing SQLite file is an error, except for commands that create it", async () => {
    await using folder = await scratch();
    const broker = ["--broker", "sqlite:nowhere.sqlite"];
    const calls = [["stats"], ["peek"], ["dead"], ["redrive"], ["resume"], ["clear", "--state", "dead"]];
    for (const [command, ...more] of calls as [string, ...string[]][]) {
      const { code, out, err } = await eddy([command, "emails", ...more, ...broker], { cwd: folder.path });
      expect([code, out]).toEqual([2, ""]);
      expect(err).toMatch(
        /^sqlite:nowhere\.sqlite does not exist\. Enqueue a job first, or pass another file with --broker\nSee /,
      );
      expect(existsSync(folder.file("nowhere.sqlite"))).toBe(false);
    }
    const paused = await eddy(["pause", "emails", ...broker], { cwd: folder.path });
    expect(paused).toEqual({ code: 0, out: "Paused emails\n", err: "" });
    // A queue that is named twice is shown once.
    const stats = await eddy(["stats", "emails", "emails", "--json", ...broker], { cwd: folder.path });
    expect(JSON.parse(stats.out)).toMatchObject([{ queue: "emails", ready: 0, paused: true }]);
    expect(JSON.parse(stats.out)).toHaveLength(1);
  });

  test("an unknown command", async () => {
    for (const [name, sentence] of [
      ["statz", 'Unknown command "statz". Did you mean "stats"?'],
      ["hush", 'Unknown command "hush". Use one of init, serve, worker, '],
      ["a b\u001b", "Unknown command. Use one of init, serve, worker, "],
    ] as const) {
      const { code, out, err } = await eddy([name, "--help"]);
      expect([code, out]).toEqual([2, ""]);
      expect(err).toStartWith(sentence);
      expect(err).toEndWith("\nSee `bun --bun eddy --help`.\n");
    }
    const flag = await eddy(["--broker", "hush", "stats"]);
    expect([flag.code, flag.out]).toEqual([2, ""]);
    expect(flag.err).toStartWith('Expected a command before "--broker". Use one of init, serve, worker');
    expect(flag.err).not.toContain("hush");
  });

  test("an unknown queue is reported with the queues that the worker has", async () => {
    await using folder = await scratch();
    for (const args of [
      ["enqueue", "other", "{}"],
      ["dead", "other"],
      ["stats", "other"],
    ]) {
      const broker = ["--broker", "sqlite:q.sqlite"];
      await eddy(["enqueue", "emails", '{"to":"a@b.de","subject":""}', ...broker], { cwd: folder.path });
      const { code, err } = await eddy([...args, "--worker", EXAMPLE, ...broker], { cwd: folder.path });
      expect(code).toBe(2);
      expect(err).toStartWith('The worker has no queue "other". Use one of emails');
    }
    const typo = await eddy(["dead", "email", "--worker", EXAMPLE], { cwd: folder.path });
    expect(typo.err).toStartWith('The worker has no queue "email". Did you mean "emails"?\n');
    const drain = await eddy(["drain", EXAMPLE, "--queue", "other"], { cwd: folder.path });
    expect([drain.code, drain.out]).toEqual([2, ""]);
  });
});

describe("an invalid broker is reported without its secrets", () => {
  const cases: [string, string, Record<string, string>][] = [
    [
      "https://user:hush@example.com",
      "the URL contains credentials. Put the token into EDDY_BROKER_TOKEN instead",
      {},
    ],
    ["https://", "malformed URL", { EDDY_BROKER_TOKEN: "hush" }],
    ["wss://user:hush@example.com", "the URL contains credentials. Put them into EDDY_NATS_USER", {}],
    ["wss://a?index=yes,wss://b?index=true", "index=yes. Use ?index=true or ?index=false", {}],
    ["wss://a?index", "index=. Use ?index=true or ?index=false", {}],
    ["wss://a,wss://b?replicas=9", "replicas=9. Use a number from 1 to 5, such as ?replicas=3", {}],
    ["redis://:hush@127.0.0.1:6379/jobs", "not a database number", {}],
    ["amqp:hush", "malformed URL. Write amqp://HOST or amqps://HOST", {}],
    ["nats://hush@127.0.0.1", "the URL contains credentials. Put them into EDDY_BROKER_TOKEN", {}],
    ["hush", "unknown kind of broker", {}],
    ["sqlite:", "the file is missing", {}],
    ["sqlite::memory:", "expected the path of a file. Write sqlite:FILE, or memory:", {}],
    ["sqlite:file:hush?mode=memory", "expected the path of a file. Write sqlite:FILE, or memory:", {}],
  ];
  test.each(cases)("%s exits with 2 as a flag, and with 1 as a variable", async (broker, text, env) => {
    const flag = await eddy(["stats", "emails", "--broker", broker], { env });
    const variable = await eddy(["stats", "emails"], { env: { ...env, EDDY_BROKER: broker } });
    expect([flag.code, variable.code]).toEqual([2, 1]);
    expect(flag.err).toMatch(/^Invalid --broker: .+\nSee `bun --bun eddy stats --help`\.\n$/);
    expect(variable.err).toMatch(/^Invalid EDDY_BROKER: .+\n$/);
    for (const { out, err } of [flag, variable]) {
      expect(out).toBe("");
      expect(err).toContain(text);
      expect(err).not.toContain("hush");
    }
  });

  test("an invalid UPSTASH_REDIS_REST_URL is named", async () => {
    const env = { UPSTASH_REDIS_REST_URL: "https://user:hush@up.example", UPSTASH_REDIS_REST_TOKEN: "hush" };
    const { code, err } = await eddy(["stats", "emails"], { env });
    expect(code).toBe(1);
    expect(err).toStartWith("Invalid UPSTASH_REDIS_REST_URL: the URL contains credentials. ");
    expect(err).not.toContain("hush@");
  });

  test("a missing token exits with 1, because tokens come from the environment", async () => {
    const REASON = ": Redis over HTTP needs a token";
    const NATS_HINT = `${REASON}. For NATS, use a ws:// or wss:// URL`;
    const calls: [string[], Record<string, string>, string][] = [
      [["--broker", "https://example.com"], {}, `EDDY_BROKER_TOKEN${NATS_HINT}`],
      [["--broker", "http://127.0.0.1:8080"], {}, `EDDY_BROKER_TOKEN${NATS_HINT}`],
      [[], { EDDY_BROKER: "https://example.com" }, `EDDY_BROKER_TOKEN${NATS_HINT}`],
      [[], { UPSTASH_REDIS_REST_URL: "https://example.com" }, `UPSTASH_REDIS_REST_TOKEN${REASON}`],
    ];
    for (const [args, env, token] of calls) {
      const { code, err } = await eddy(["stats", "emails", ...args], { env });
      expect([code, err]).toEqual([1, `Missing ${token}\n`]);
    }
  });
});

describe("a worker that cannot be loaded", () => {
  test("because it is a broker's URL, which is not printed", async () => {
    for (const url of ["https://user:hush@host/?token=hush", "redis://:hush@", "wss:user:hush@host"]) {
      for (const [named, ...args] of [
        ["FILE", "worker", url],
        ["FILE", "drain", url],
        ["--worker", "stats", "q", "--worker", url],
      ] as [string, ...string[]][]) {
        const { code, out, err } = await eddy(args);
        expect([code, out]).toEqual([2, ""]);
        expect(err).toStartWith(
          `Invalid ${named}: expected a worker's file, but this is a URL. Pass a broker with --broker\n`,
        );
        expect(err).not.toContain("hush");
      }
    }
  });

  test.each([
    ["export default 5;", "it exports no jobs. Write `export const jobs"],
    ["export const x = 1;", "it exports no jobs. Write `export const jobs"],
    ["throw new Error('boom');", "Error: boom\n    at FOLDER/worker.ts:1:11\n"],
    ["throw new Proxy({}, { getPrototypeOf() { throw 1; } });", "it threw a value that cannot be read\n"],
    [
      "throw Object.assign(new TypeError(), { message: Symbol('hm') });",
      "An object was thrown instead of an Error\n",
    ],
    ["throw undefined;", "The value undefined was thrown instead of an Error\n"],
    [
      "throw new RangeError('Cannot do it: it is odd; do it otherwise');",
      "RangeError: Cannot do it: it is odd; do it otherwise\n    at FOLDER/worker.ts:1:11\n",
    ],
    [
      "export default { get kind() { throw new Error('boom'); } };",
      "Error: boom\n    at FOLDER/worker.ts:1:",
    ],
    ["\n\nconst x = ;", "BuildMessage: Unexpected ; at FOLDER/worker.ts:3:11\n"],
    [
      "throw new AggregateError([new RangeError('one'), new Error('two'), new Error('three')], 'hush');",
      "RangeError: one (and 2 more errors)\n",
    ],
    ["export default (env) => ({});", "it exports no jobs. Write `export const jobs"],
  ])("%s", async (source, text) => {
    await using folder = await scratch();
    await writeFile(folder.file("worker.ts"), source);
    const { code, err } = await eddy(["drain", "--broker", "memory:"], { cwd: folder.path });
    expect(code).toBe(1);
    expect(err).toStartWith(`Could not load worker.ts: ${text.replace("FOLDER", folder.path)}`);
  });

  test.each([
    ["SIGINT", 130],
    ["SIGTERM", 143],
  ] as const)("because it waits forever is named after 5 s, and %s ends the wait", async (signal, code) => {
    await using folder = await scratch();
    await writeFile(folder.file("worker.ts"), "await new Promise(() => {}); export default 1;");
    await using drain = startEddy(["drain", "--broker", "memory:"], { cwd: folder.path });
    await drain.complains(
      /Still loading worker\.ts after 5 s: it imports much code, or an `await` in it has not finished/,
    );
    drain.signal(signal);
    const ended = await drain.exited();
    expect([ended.code, ended.out]).toEqual([code, ""]);
    expect(ended.err).toEndWith(`Stopped: ${signal} came while worker.ts was still being loaded\n`);
  });
});
