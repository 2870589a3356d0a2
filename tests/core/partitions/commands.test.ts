import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, mkdirSync, renameSync, rmdirSync } from "node:fs";
import { join } from "node:path";
import { PartitionList } from "../../../src/partitions/list.ts";
import { type Ended, type RunningCommand, scratch, startEddy } from "../../surfaces/cli/process.ts";
import { eddy } from "../../surfaces/cli/warm_process.ts";

setDefaultTimeout(60_000);

const from = (path: string): string => JSON.stringify(join(import.meta.dir, "../../..", path));
const TWO = 'partitions: { a: "sqlite:a.sqlite", b: "sqlite:b.sqlite" }';
const NEEDED = "This command needs one partition. Pass --for KEY, or --partition with a or b";

const list = new PartitionList(["a", "b"]);
const keyOf = (name: string): string =>
  Array.from({ length: 20 }, (_, n) => `acme/${n} %`).find((key) => list.of(key) === name) as string;

function workerFile(options: string): string {
  return `import { queue } from ${from("src/mod.ts")};
import { cron, schedules } from ${from("src/schedules/mod.ts")};
import { createJobs } from ${from("runtimes/app/mod.ts")};
const mails = queue("mails");
const reports = queue("reports");
export const jobs = createJobs({
  queues: [mails.handle((job) => job.log.info("Sent " + job.body)), reports.handle(() => {})],
  schedules: schedules(cron("yearly", "0 0 1 1 *", reports, 1)),
  ${options}
});`;
}

interface App extends AsyncDisposable {
  file(name: string): string;
  run(...args: string[]): Promise<Ended>;
  json(...args: string[]): Promise<unknown>;
  start(...args: string[]): RunningCommand;
  /** Puts a folder in the place of a partition's file. Returns a function that brings the file back. */
  takeDown(name: string): () => void;
}

async function app(options = TWO, files: Record<string, string> = {}): Promise<App> {
  const folder = await scratch({ "worker.ts": workerFile(options), ...files });
  const at = { cwd: folder.path, env: { EDDY_TOKEN: "secret" } };
  return {
    ...folder,
    run: (...args) => eddy(args, at),
    json: async (...args) => JSON.parse((await eddy([...args, "--json"], at)).out),
    start: (...args) => startEddy(args, at),
    takeDown(name) {
      const file = folder.file(`${name}.sqlite`);
      renameSync(file, `${file}.away`);
      mkdirSync(file);
      return () => {
        rmdirSync(file);
        renameSync(`${file}.away`, file);
      };
    },
  };
}

/** Returns an app with one job in partition a, and two in b. */
async function filled(files: Record<string, string> = {}): Promise<App> {
  const at = await app(TWO, files);
  expect((await at.run("enqueue", "mails", "1", "--id", "one", "--for", keyOf("a"))).code).toBe(0);
  expect((await at.run("enqueue", "mails", "2", "3", "--partition", "b")).code).toBe(0);
  return at;
}

async function urlOf(worker: RunningCommand): Promise<string> {
  return (await worker.outputs(/Serving HTTP url=(\S+)/))[1] as string;
}

function refused(text: string, code = 2): Ended {
  return { code, out: "", err: expect.stringContaining(text) };
}

describe("with the worker's file", () => {
  test("commands about whole queues run in every partition", async () => {
    await using at = await filled();
    const { code, out } = await at.run("stats", "mails");
    expect(code).toBe(0);
    expect(out).toMatch(
      /^Partition a\n.*\nmails +1 .*\n\nPartition b\n.*\nmails +2 .*\n\nSum of a, b\n.*\nmails +3 /,
    );
    expect(await at.json("peek", "mails", "--bodies")).toMatchObject({
      a: [{ body: "1" }],
      b: [{ body: "2" }, { body: "3" }],
    });
    expect(await at.json("dead", "mails")).toEqual({ a: [], b: [] });
    for (const args of [["redrive", "mails"], ["groups", "mails"], ["runs"], ["check"], ["doctor"]]) {
      const ended = await at.run(...args, "--json");
      expect([args, ended.code, Object.keys(JSON.parse(ended.out))]).toEqual([args, 0, ["a", "b"]]);
    }
    expect(await at.json("clear", "mails", "--state", "ready")).toMatchObject({
      a: { cleared: 1 },
      b: { cleared: 2 },
    });
    expect(existsSync(at.file("eddy.sqlite"))).toBe(false);
  });

  test("erase takes a key's jobs in every partition", async () => {
    await using at = await filled();
    for (const name of ["a", "b"]) await at.run("enqueue", "mails", "4", "--key=moved", "--partition", name);
    const erased = { key: "moved", changed: 1, refused: [] };
    expect(await at.json("erase", "--key=moved", "--yes")).toEqual({ a: erased, b: erased });
    expect(await at.json("peek", "mails", "--bodies")).toMatchObject({
      a: [{ body: "1" }],
      b: [{ body: "2" }, { body: "3" }],
    });
    await using worker = at.start("worker", "--http=0");
    const url = `--url=${await urlOf(worker)}`;
    await at.run("enqueue", "mails", "5", "--key=acme", "--partition=b", "--delay=1d", url);
    expect(await at.json("erase", "--key=acme", "--yes", url)).toMatchObject({
      a: { changed: 0 },
      b: { changed: 1 },
    });
  });

  test("a command that adds or names something needs a partition", async () => {
    await using at = await filled();
    for (const args of [
      ["enqueue", "mails", "4"],
      ["job", "mails", "one"],
      ["redrive", "mails", "one"],
      ["groups", "mails", "one"],
      ["schedules", "reports", "trigger", "yearly"],
      ["top", "--count", "1"],
    ])
      expect(await at.run(...args)).toEqual(refused(NEEDED));
    expect(await at.json("job", "mails", "one", "--for", keyOf("a"))).toMatchObject({ id: "one" });
    expect((await at.run("job", "mails", "one", "--for", keyOf("b"))).code).toBe(1);
  });

  test("flags that contradict each other or the app are refused", async () => {
    await using at = await app(TWO, { "plain.ts": workerFile("") });
    expect(await at.run("stats", "--partition", "c")).toEqual(refused("Invalid --partition"));
    expect(await at.run("stats", "--partition", "a", "--for", "k")).toEqual(refused("not both"));
    expect(await at.run("job", "mails", "1", "--for", "k", "--broker", "memory:")).toEqual(
      refused("not both"),
    );
    expect(await at.run("stats", "--for", "k", "--any-queue")).toEqual(refused("Remove --any-queue"));
    const plain = ["enqueue", "mails", "1", "--worker", "plain.ts"];
    expect(await at.run(...plain, "--partition", "a")).toEqual(refused("has no partitions"));
    expect(await at.json(...plain, "--for", "k")).toMatchObject({ accepted: 1 });
  });

  test("declared schedules belong to the first partition", async () => {
    await using at = await app();
    expect((await at.run("schedules")).out).toMatch(
      /yearly +when a worker starts.*\n\nPartition b\nThere are no schedules/,
    );
    await at.run("drain");
    expect(await at.json("schedules", "reports")).toMatchObject({
      a: { schedules: [{ name: "yearly" }] },
      b: { schedules: [] },
    });
  });

  test("a different list is refused, but --broker is not checked", async () => {
    await using at = await filled({ "other.ts": workerFile(`${TWO}, hashed: ["b"]`) });
    for (const args of [["worker"], ["drain"], ["enqueue", "mails", "4", "--for", "k", "--worker"]]) {
      const { code, err } = await at.run(...args, "other.ts");
      expect([code, err]).toEqual([1, expect.stringContaining("belongs to the list a, b")]);
    }
    expect(
      await at.json("stats", "mails", "--worker", "other.ts", "--broker", "sqlite:b.sqlite"),
    ).toMatchObject([{ ready: 2 }]);
  });

  test("a function and Durable Objects need --url", async () => {
    await using at = await app('partitions: { a: "objects:a", b: () => {} }');
    const advice = { error: expect.stringContaining("with --url") };
    expect(await at.json("stats")).toEqual({ a: advice, b: advice });
  });

  test("a partition reads its own variable before the shared one", async () => {
    const tokens = new Set<string | null>();
    using server = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch({ headers }) {
        tokens.add(headers.get("authorization"));
        return new Response(null, { status: 401 });
      },
    });
    await using at = await app(`partitions: { a: "${server.url}" }`, {
      ".env": "EDDY_BROKER_TOKEN=shared\nEDDY_BROKER_TOKEN_A=own",
    });
    expect((await at.run("stats")).code).toBe(1);
    expect([...tokens]).toEqual(["Bearer own"]);
  });

  test("a drain has one budget, and its log names the partition", async () => {
    await using at = await filled();
    const first = await at.run("drain", "--max-jobs", "2", "--json");
    expect([first.code, JSON.parse(first.out).jobs]).toEqual([3, 2]);
    await at.run("enqueue", "mails", "4", "--partition", "a");
    const { code, err } = await at.run("drain");
    expect([code, err]).toEqual([0, expect.stringMatching(/Sent 4 partition=a/)]);
  });

  test("a partition that is down is reported, and the others go on", async () => {
    await using at = await filled();
    at.takeDown("a");
    const stats = await at.run("stats", "mails");
    expect(stats).toEqual({
      code: 1,
      out: expect.stringMatching(/Sum of b\n.*\nmails +2 /),
      err: expect.stringMatching(/^Partition a: /),
    });
    expect(await at.json("stats", "mails")).toMatchObject({
      a: { error: expect.any(String) },
      b: [{ ready: 2 }],
    });
    const drain = await at.run("drain", "--json");
    expect([drain.code, drain.err]).toEqual([1, expect.stringMatching(/^Partition a: /m)]);
    expect(JSON.parse(drain.out)).toMatchObject({ acked: 2, left: null });
  });
});

describe("a worker", () => {
  test("serves the other partitions while one is down, and takes that up later", async () => {
    await using at = await filled();
    const bringBack = at.takeDown("a");
    await using worker = at.start("worker", "--http", "0");
    const url = await urlOf(worker);
    await worker.outputs(/Sent 3 partition=b/);
    expect(await (await fetch(`${url}/health`)).json()).toEqual({ status: "partial" });
    expect((await fetch(`${url}/dashboard/`)).status).toBe(200);
    const drain = await at.run("drain", "--url", url);
    expect([drain.code, drain.err]).toEqual([1, expect.stringMatching(/^Partition a: /)]);
    bringBack();
    await worker.outputs(/Sent 1 partition=a/);
    expect((await at.run("enqueue", "mails", "4", "--url", url, "--for", keyOf("a"))).code).toBe(0);
    await worker.outputs(/Sent 4 partition=a/);
    worker.signal("SIGTERM");
    expect((await worker.ended()).code).toBe(0);
  });

  test("fails if all partitions are down, unless it may wait", async () => {
    await using at = await filled();
    at.takeDown("a");
    const bringBack = at.takeDown("b");
    expect((await at.run("worker")).code).toBe(1);
    await using worker = at.start("worker", "--wait");
    await worker.outputs(/retrying partition=b/);
    bringBack();
    await worker.outputs(/Sent 2 partition=b/);
    worker.signal("SIGTERM");
    expect((await worker.ended()).code).toBe(0);
  });

  test("with --partition runs only that one, also with --watch", async () => {
    await using at = await filled();
    await using worker = at.start("worker", "--partition", "a", "--watch");
    await worker.outputs(/Sent 1 partition=a/).finally(() => worker.signal("SIGTERM"));
    expect((await worker.ended()).code).toBe(0);
    expect(await at.json("stats", "mails")).toMatchObject({ a: [{ ready: 0 }], b: [{ ready: 2 }] });
  });
});

describe("with --url", () => {
  test("commands learn the partitions from the API", async () => {
    await using at = await filled();
    await using worker = at.start("worker", "--partition", "a", "--http", "0");
    const url = ["--url", await urlOf(worker)];
    expect(await at.run("enqueue", "mails", "4", ...url)).toEqual(refused(NEEDED));
    expect(await at.run("stats", "--partition", "c", ...url)).toEqual(refused("Invalid --partition"));
    expect(await at.run("job", "mails", "1", "--for", "..", ...url)).toEqual(
      refused("cannot contain the key"),
    );
    await at.run("enqueue", "mails", "4", "--for", keyOf("b"), ...url);
    expect(await at.json("stats", "mails", ...url)).toMatchObject({
      a: [{ queue: "mails" }],
      b: [{ ready: 3 }],
    });
    expect(await at.json("doctor", ...url)).toMatchObject({ a: { ok: true }, b: { ok: true } });
    expect(await at.json("drain", ...url)).toMatchObject({ acked: 3 });
  });

  test("an app without partitions takes --for, and refuses --partition", async () => {
    await using at = await app("");
    await using worker = at.start("worker", "--http", "0");
    const enqueue = ["enqueue", "mails", "1", "--url", await urlOf(worker)];
    expect(await at.json(...enqueue, "--for", "k")).toMatchObject({ accepted: 1 });
    expect(await at.run(...enqueue, "--partition", "a")).toEqual(refused("has no partitions"));
  });
});

describe.each([
  ["with", TWO],
  ["without", ""],
])("an app %s partitions", (_, options) => {
  test.each(["the broker", "--url"])(
    "enqueues for a customer through %s, so that erase finds it",
    async (way) => {
      await using at = await app(options);
      await using worker = way === "--url" ? at.start("worker", "--http", "0") : undefined;
      const key = keyOf("b");
      const where = ["--for", key, ...(worker ? ["--url", await urlOf(worker)] : [])];
      await at.run("enqueue", "mails", "1", "--id", "own", "--delay", "1h", ...where);
      await at.run("enqueue", "mails", "2", "--id", "keyed", "--delay", "1h", "--key", "other", ...where);
      expect(await at.json("job", "mails", "own", ...where)).toMatchObject({ key });
      expect(await at.json("job", "mails", "keyed", ...where)).toMatchObject({ key: "other" });
      expect((await at.run("erase", "--key", key, "--yes")).code).toBe(0);
      expect((await at.run("job", "mails", "own", ...where)).code).toBe(1);
    },
  );
});

describe("pause, resume and move", () => {
  test("a queue is paused in every partition, and --for stays a time", async () => {
    await using at = await filled();
    const paused = { paused: true, forMs: 600_000 };
    expect(await at.json("pause", "mails", "--for", "10m")).toMatchObject({ a: paused, b: paused });
    expect(await at.json("resume", "mails")).toMatchObject({ a: { paused: false }, b: { paused: false } });
    expect(await at.run("pause", "mails", "one")).toEqual(refused("Pass --for-key KEY"));
    await at.run("pause", "mails", "--partition", "b");
    expect(await at.json("stats", "mails")).toMatchObject({ a: [{ paused: false }], b: [{ paused: true }] });
  });

  test("a key is paused in every partition", async () => {
    await using at = await filled();
    await at.run("pause", "mails", "--key", "acme");
    const paused = { keys: [{ key: "acme" }] };
    expect(await at.json("pause", "mails", "--list")).toMatchObject({ a: paused, b: paused });
  });

  test("--for chooses the partition in which to pause a key", async () => {
    await using at = await filled();
    await at.run("pause", "mails", "--key", "acme", "--for-key", keyOf("b"));
    expect(await at.json("pause", "mails", "--list")).toMatchObject({
      a: { keys: [] },
      b: { keys: [{ key: "acme" }] },
    });
  });

  test("--for is refused where it would seem to select one customer's jobs", async () => {
    await using at = await filled();
    for (const args of [
      ["pause", "mails", "--for-key"],
      ["resume", "mails", "--for"],
      ["clear", "mails", "--state", "ready", "--for"],
    ])
      expect(await at.run(...args, keyOf("b"))).toEqual(refused("would affect all keys"));
    expect(await at.run("move", "--to", "memory:", "--for", keyOf("b"))).toEqual(refused("Unknown flag"));
  });

  test("move refuses a store where the keys would not lead", async () => {
    await using at = await filled();
    await at.run("enqueue", "mails", "5", "--broker", "sqlite:old.sqlite");
    for (const from of [
      ["--partition", "b"],
      ["--from", "sqlite:old.sqlite"],
    ])
      expect(await at.run("move", ...from, "--to", "sqlite:a.sqlite")).toEqual(
        refused("into partition a", 1),
      );
  });

  test("a partition's new store is announced once", async () => {
    await using at = await filled({ "typo.ts": workerFile(TWO.replace("b.sqlite", "typo.sqlite")) });
    const stats = async () => (await at.run("stats", "--worker", "typo.ts", "--partition", "b")).err;
    expect(await stats()).toContain("Partition b: This partition has a new broker");
    expect(await stats()).not.toContain("new broker");
  });

  test("a store that its partition has left is refused, until the partition moves back", async () => {
    await using at = await filled({ "new.ts": workerFile(TWO.replace("b.sqlite", "new.sqlite")) });
    const enqueue = (file: string) => at.run("enqueue", "mails", "4", "--partition", "b", "--worker", file);
    const move = (from: string, to: string) =>
      at.run("move", "--from", `sqlite:${from}.sqlite`, "--to", `sqlite:${to}.sqlite`);
    // No process uses the new store yet.
    await move("b", "new");
    expect([(await enqueue("worker.ts")).code, (await enqueue("new.ts")).code]).toEqual([0, 0]);
    await move("b", "new");
    expect(await enqueue("worker.ts")).toEqual(refused("Partition b has moved", 1));
    await move("new", "b");
    expect(await enqueue("new.ts")).toEqual(refused("Partition b has moved", 1));
    expect(await at.json("drain")).toMatchObject({ acked: 5 });
  });

  test("move takes one partition or one store, and only its own flags choose the target", async () => {
    await using at = await filled({ ".env": "TO_EDDY_BROKER=sqlite:new.sqlite" });
    expect(await at.run("move")).toEqual(refused("Pass --partition with a or b"));
    expect(await at.json("move", "mails", "--partition", "b")).toMatchObject([{ moved: 2 }]);
    expect(await at.json("move", "mails", "--from", "sqlite:a.sqlite")).toMatchObject([{ moved: 1 }]);
    expect(await at.json("stats", "mails", "--broker", "sqlite:new.sqlite")).toMatchObject([{ ready: 3 }]);
  });
});
