/** Runs the same commands with `--url` against a worker's process and a Worker in workerd. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { createClient } from "../../../src/http/clients/client.ts";
import { Workerd } from "../../support/workerd.ts";
import { scratch, startEddy } from "./process.ts";
import { eddy } from "./warm_process.ts";

const token = "hush-41c7";
const env = { EDDY_TOKEN: token };
const WORKER = join(import.meta.dir, "url_worker.ts");
const urls = { process: "", workerd: "" };
const cleanup = new AsyncDisposableStack();
let broker = "";

beforeAll(async () => {
  broker = `--broker=sqlite:${cleanup.use(await scratch()).file("jobs.sqlite")}`;
  const tokens = { EDDY_HTTP_TOKEN: token, EDDY_HTTP_READ_TOKEN: "reader" };
  const worker = cleanup.use(startEddy(["worker", WORKER, broker, "--http=0"], { env: tokens }));
  const entry = join(import.meta.dir, "url_workerd.ts");
  const workerd = await Workerd.start({ entry, bindings: env, objects: { EDDY_QUEUE: "EddyQueue" } });
  cleanup.defer(() => workerd.stop());
  urls.process = (await worker.outputs(/url=(http:\S+)/))[1]!;
  urls.workerd = (await workerd.url()).href;
});
afterAll(() => cleanup.disposeAsync());

function commands(target: () => string) {
  const run = (...args: string[]) => eddy([...args, target()], { env });
  const ok = async (...args: string[]) => {
    const { code, out, err } = await run(...args);
    expect([code, err]).toEqual([0, ""]);
    return out;
  };
  const fails = async (...args: string[]) => {
    const { code, err } = await run(...args);
    expect(code).toBe(1);
    return err;
  };
  /** Repeats a command until its output matches. */
  const shows = async (pattern: RegExp, ...args: string[]) => {
    for (;;) {
      const match = pattern.exec(await ok(...args));
      if (match !== null) return match;
    }
  };
  return { run, ok, fails, shows };
}

describe.each(["process", "workerd"] as const)("%s", (kind) => {
  const { run, ok, fails, shows } = commands(() => `--url=${urls[kind]}`);

  test.each(["..", "Müller | a/b?%"])("a job with the id %j", async (id) => {
    const body = '{"to": "a", "n": 12345678901234567890}';
    await ok("pause", "mails");
    expect(await ok("enqueue", "mails", body, "--id", id, "--key", id, "--delay=1h")).toContain(`(id ${id})`);
    expect(JSON.parse(await ok("job", "mails", id, "--json", "--bodies"))).toMatchObject({
      id,
      key: id,
      body,
    });
    expect(await createClient({ url: urls[kind], token }).job("mails", id)).toMatchObject({ id });
    expect(await ok("run-now", "mails", id)).toBe(`${id} was delayed, and is ready now\n`);
    expect(await ok("cancel", "mails", id)).toBe(`Cancelled ${id}, which was ready\n`);
    expect(await fails("job", "mails", id)).toContain(`"${id}"`);
  });

  test("erase removes a key's jobs in all queues, and no others", async () => {
    await ok("enqueue", "reports", "null", "--id=of-gone", "--key=gone", "--delay=1d");
    await ok("enqueue", "clicks", "null", "--id=of-gone", "--key=gone");
    await ok("enqueue", "reports", "null", "--id=of-other", "--key=other", "--delay=1d");
    await shows(/waiting/, "job", "clicks", "of-gone");
    expect(await ok("erase", "--key=gone", "--yes")).toBe("Erased 2 items, 0 kept\n");
    for (const queue of ["reports", "clicks"]) await fails("job", queue, "of-gone");
    expect(await ok("cancel", "reports", "of-other")).toContain("Cancelled");
  });

  test("enqueue skips the bodies that the API's schema refuses", async () => {
    expect(await ok("pause", "mails", "--for=1h")).toBe("Paused mails for 1h\n");
    const input = '{"to":"a"}\n{"to":1}\nnope\n{"to":"b"}\n{}\n';
    expect(await eddy(["enqueue", "mails", "--ids=n", "--url", urls[kind]], { env, input })).toEqual({
      code: 1,
      out: "mails: 2 accepted, 3 rejected\n",
      err: expect.stringMatching(/^line 2: .+\nline 3: .+\nline 5: .+\n$/),
    });
    expect(await fails("enqueue", "mails", "x", "{}", '{"to":"c"}')).toMatch(/^body 1: .+\nbody 2: .+\n$/);
    expect(await ok("peek", "mails", "--search=n.")).toMatch(/^n\.1 .+\nn\.4 .+\n$/);
    expect(await ok("stats")).toMatch(/\nmails +3 +0 +0 +0 +paused/);
    expect(await ok("clear", "mails", "--state=ready")).toBe("Deleted 3 jobs\n");
    await ok("resume", "mails");
    expect(JSON.parse(await ok("stats", "mails", "--json"))).toMatchObject([{ ready: 0, paused: false }]);
  });

  test("dead and redrive, with more ids than a Worker has requests", async () => {
    await ok("enqueue", "broken", ...Array(61).fill("1"));
    const [lines] = await shows(/(.+no such user\n){61}/, "dead", "broken", "--limit=99");
    await ok("pause", "broken");
    expect(await run("redrive", "broken", ...lines.match(/^\S+/gm)!.slice(1), "gone")).toEqual({
      code: 1,
      out: "Redrove 60 jobs\n",
      err: '"gone" is not a dead letter\n',
    });
    expect(await ok("redrive", "broken")).toBe("Redrove 1 job\n");
  });

  test("groups and schedules", async () => {
    await ok("enqueue", "albums", "1");
    const [, id = ""] = await shows(/whenDone\n(\S+)/, "groups", "reports");
    expect(await ok("groups", "reports", id)).toContain(id);
    expect(await ok("groups", "reports", id, "--cancel")).toBe(`Cancelled group ${id}\n`);
    expect(await fails("groups", "reports", id)).toContain("has no group");
    await shows(/daily/, "schedules", "reports");
    expect(await ok("schedules", "reports", "pause", "daily")).toBe("Paused daily\n");
    expect(await ok("schedules")).toMatch(/reports +daily +every 1d +paused/);
    expect(await fails("schedules", "reports", "trigger", "dayly")).toContain('Did you mean "daily"?');
  });

  test("the client sends signals", async () => {
    const client = createClient({ url: urls[kind], token });
    await client.enqueue("reports", null, { id: "..", delay: 3_600_000 });
    expect(await client.signal("reports", "..", "..")).toBe("delivered");
    expect(await client.signal("reports", "..", "..", 2)).toBe("repeated");
    await client.signal("reports", "..", "a/b", null);
    expect((await client.job("reports", ".."))?.signals).toEqual({ "..": true, "a/b": null });
    await expect(client.signal("reports", "gone", "a")).rejects.toMatchObject({ code: "unknown-job" });
  });
});

test.each(["process", "workerd", "broker"] as const)("run-now --retrying: %s", async (kind) => {
  const { ok, shows } = commands(() => (kind === "broker" ? broker : `--url=${urls[kind]}`));
  await ok("enqueue", "flaky", "1", "2");
  await ok("enqueue", "flaky", "3", "--delay=2h");
  await shows(/^(.+attempts 1.+Status 503\n){2}[^\n]+\n$/, "peek", "flaky", "--state=delayed");
  expect(await ok("run-now", "flaky", "--retrying")).toBe("Ended the backoff of 2 jobs\n");
  await shows(/^(.+attempts 2.+\n){2}[^\n]+\n$/, "peek", "flaky", "--state=delayed");
  for (const key of ["acme", "acme-eu"]) await ok("enqueue", "flaky", "4", `--key=${key}`);
  await shows(/^(.+Status 503\n){4}$/, "peek", "flaky", "--state=delayed", "--search=status");
  expect(await ok("run-now", "flaky", "--retrying", "--key=acme")).toBe("Ended the backoff of 1 job\n");
  await shows(/attempts 2.*key acme,/, "peek", "flaky", "--state=delayed");
  expect(await ok("clear", "flaky", "--state=delayed")).toBe("Deleted 5 jobs\n");
});

test.each(["process", "workerd", "broker"] as const)(
  "signal ends a wait that job and peek show: %s",
  async (kind) => {
    const { run, ok, fails, shows } = commands(() => (kind === "broker" ? broker : `--url=${urls[kind]}`));
    await ok("enqueue", "flows", "1", "--id", kind);
    const [line, child = ""] = await shows(/^(\S+) +run waiting, .+/, "peek", "clicks", "--state=delayed");
    expect(line).toEndWith(`parent job ${kind} of flows, waits for signal "a click"`);
    expect(await ok("job", "flows", kind)).toContain(`waits for child "ask" (job ${child} of clicks)\n`);
    expect(await ok("job", "clicks", child)).toContain(`parent    job ${kind} of flows\n`);
    expect(await ok("signal", "clicks", child, "a click", '{"n":1}')).toBe(`Sent a click to ${child}\n`);
    expect((await shows(/result +(.+)/, "job", "flows", kind))[1]).toBe('{"n":1}');
    expect(await run("signal", "flows", kind, "late")).toMatchObject({
      code: 1,
      out: expect.stringContaining("has ended"),
    });
    expect(await fails("signal", "flows", "gone", "a")).toMatch(/no job/);
  },
);

test.each(["process", "workerd", "broker"] as const)(
  "send fills an inbox that job shows: %s",
  async (kind) => {
    const { run, ok, fails, shows } = commands(() => (kind === "broker" ? broker : `--url=${urls[kind]}`));
    const known = kind === "broker" ? [`--worker=${WORKER}`] : [];
    const send = ["send", "chats", kind];
    expect(await fails(...send, "a/line")).toContain("start or keep");
    expect(await fails(...send, "other", "--start=1", ...known)).toContain("string");
    expect(await fails("send", "reports", kind, "a", ...known)).toContain("plain handler");
    expect((await run(...send, "a", "--start=1", "--keep=1h")).code).toBe(2);
    expect(await ok(...send, "a/line", "1", "--keep=1h", "--id=one")).toStartWith(`Kept a/line for ${kind}`);
    expect(await ok(...send, "other", '{"n":1}', '--start="hi"')).toBe(`Started ${kind} with other\n`);
    const { input } = await shows(/waits for message "a\/line".+a\/line #2 waiting/s, "job", "chats", kind);
    expect(input).toMatch(/\ninbox +other, .+: \{"n":1\}\n/);
    await ok(...send, "a/line", "1", "--id=one");
    expect(await ok(...send, "a/line", "null")).toBe(`Sent a/line to ${kind}\n`);
    expect(JSON.parse(await ok("result", "chats", kind))).toEqual(["hi", 1, null]);
    expect(await run(...send, "a/line")).toMatchObject({
      code: 1,
      out: expect.stringContaining("has ended"),
    });
  },
);

test("drain runs in the worker", async () => {
  const { ok } = commands(() => `--url=${urls.process}`);
  expect(await ok("drain", "--queue=albums", "--max-time=20s")).toStartWith("Ran 0 jobs");
});

test("a read token shows a job, and changes nothing", async () => {
  await eddy(["enqueue", "reports", "1", "--id=r", "--delay=1h", broker]);
  const read = (verb: string) =>
    eddy([verb, "reports", "r", "--url", urls.process], { env: { EDDY_HTTP_READ_TOKEN: "reader" } });
  expect((await read("cancel")).err).toContain("Send the token for full access");
  expect((await read("job")).out).toContain("state     delayed");
});

test.each([
  ["EDDY_HTTP_READ_TOKEN", env],
  ["EDDY_TOKEN", {}],
])("a 403 says that the token came from %s", async (variable, others) => {
  const options = { env: { ...others, [variable]: "reader" } };
  const { err } = await eddy(["pause", "reports", "--url", urls.process], options);
  expect(err).toContain(`responded with 403 to the token in ${variable}: `);
  expect(err).not.toContain("reader");
});

test("mistakes are named", async () => {
  using moved = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: () => Response.redirect(urls.process) });
  for (const [url, args, code, text] of [
    [urls.process, ["enqueue", "mail", "1"], 1, "has no such queue. Use one of mails"],
    [urls.process, ["stats", broker], 2, "Use either --url or"],
    [urls.process, ["signal", "mails", "a", "b", "yes"], 2, "Invalid VALUE: expected JSON"],
    [`${urls.process}/v1`, ["stats"], 1, "the address before /v1"],
    [moved.url.href, ["pause", "mails"], 1, "redirects"],
  ] as const) {
    expect(await eddy([...args, "--url", url], { env })).toEqual({
      code,
      out: "",
      err: expect.stringContaining(text),
    });
  }
});
