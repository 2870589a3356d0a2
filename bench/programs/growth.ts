/**
 * Does each feature's work at a usual size and at ten times that, and prints the ratios: 10 is in proportion.
 * Bytes and requests are those on the link to the broker, where requests that share a packet count once. CPU
 * time is that of this process, with its worker and its HTTP API. The worst ratios come last.
 *
 * `bun bench/programs/growth.ts [SQLite Redis NATS Postgres] [library HTTP] [feature…]`
 *
 * A feature is a part of a name in `FEATURES`.
 *
 * @module
 */
import { createJobs, every, PermanentError, queue, schedules } from "../../runtimes/app/mod.ts";
import { createClient } from "../../src/http/clients/client.ts";
import { countingLink } from "../../tests/support/counting_link.ts";
import { startNats } from "../../tests/support/nats_server.ts";
import { startPostgres } from "../../tests/support/postgres_server.ts";
import { startRedis } from "../../tests/support/redis_server.ts";
import { written } from "../support/figures.ts";
import { Scratch } from "../support/servers.ts";

type App = ReturnType<typeof appOn>;
type Step = (app: App, size: number) => Promise<unknown>;

interface Feature {
  readonly size: number;
  /** Is not measured. */
  readonly prepare?: Step;
  readonly work: Step;
}

const TOKEN = "a-token-for-this-benchmark";
const BODY = "x".repeat(500);
const WAYS = ["library", "HTTP"];

/** Returns an app with new queues. `caller` is its library or its HTTP client. */
function appOn(broker: string, way: string) {
  const named = <Body>(name: string) => queue<Body>(`${name}-${crypto.randomUUID()}`);
  const plain = named<string>("plain").handle(() => {}, { concurrency: 20, keepDone: { for: "1h" } });
  const failing = named<string>("failing").handle(() => Promise.reject(new PermanentError("Refused")), {
    concurrency: 20,
  });
  const runs = named<{ steps?: number; children?: number }>("runs").workflow(async (run) => {
    const { steps = 0, children = 0 } = run.body;
    for (let n = 0; n < steps; n += 1) await run.step(`step ${n}`, () => n);
    await Promise.all(many(children, (n) => run.invoke(`child ${n}`, plain, BODY)));
  });
  const jobs = createJobs({ broker, queues: [plain, failing, runs], schedules: schedules(), log() {} });
  const api = jobs.dashboard({ token: TOKEN });
  const fetch = async (url: string | URL | Request, init?: RequestInit) =>
    api(new Request(url as string, init));
  const client = createClient({ url: "http://app", token: TOKEN, fetch });
  const caller = way === "HTTP" ? client : (jobs as unknown as typeof client);
  return {
    ...{ jobs, caller, plain, failing, runs },
    async add(to: typeof plain, count: number, optionsOf: (n: number) => object = () => ({})) {
      for (let from = 0; from < count; from += 100)
        await caller.enqueueMany(
          to,
          many(Math.min(100, count - from), (n) => ({ body: BODY, ...optionsOf(from + n) })),
        );
    },
    async runAll() {
      while ((await jobs.drain({ budget: { maxWait: 0 } })).jobs > 0);
    },
    pauseKey: (key: string) =>
      way === "HTTP"
        ? fetch(`http://app/v1/queues/${plain.name}/pause`, {
            method: "POST",
            headers: { authorization: `Bearer ${TOKEN}`, "content-type": "application/json" },
            body: JSON.stringify({ key }),
          })
        : jobs.pauseKey(plain, key),
    [Symbol.asyncDispose]: () => jobs.close(),
  };
}

function many<T>(length: number, make: (n: number) => T): T[] {
  return Array.from({ length }, (_, n) => make(n));
}

function oneByOne(call: (app: App, n: number) => Promise<unknown>): Step {
  return async (app, size) => {
    for (let n = 0; n < size; n += 1) await call(app, n);
  };
}

function pages(
  name: "plain" | "failing",
  state: "ready" | "delayed" | "failed" | "done",
  key?: string,
): Step {
  return async (app) => {
    for (let cursor: string | undefined = ""; cursor !== undefined;)
      ({ cursor } = await app.caller.peek(app[name], { state, cursor, ...(key && { key }) }));
  };
}

function ran(name: "plain" | "failing", optionsOf?: (n: number) => object): Step {
  return (app, size) => app.add(app[name], size, optionsOf).then(app.runAll);
}

const added =
  (optionsOf?: (n: number) => object): Step =>
  (app, size) =>
    app.add(app.plain, size, optionsOf);
const lateRun: Step = ({ caller, runs }) => caller.enqueue(runs, {}, { id: "run", delay: "1h" });
const runWith =
  (part: "steps" | "children"): Step =>
  (app, size) =>
    app.caller.enqueue(app.runs, { [part]: size }).then(app.runAll);

const FEATURES: Record<string, Feature> = {
  jobs: { size: 200, work: ran("plain") },
  keys: { size: 100, work: ran("plain", (n) => ({ key: `k${n >> 1}` })) },
  "pages of ready jobs": { size: 300, prepare: added(), work: pages("plain", "ready") },
  "pages of delayed jobs": {
    size: 300,
    prepare: added(() => ({ delay: "1h" })),
    work: pages("plain", "delayed"),
  },
  "pages of dead letters": { size: 300, prepare: ran("failing"), work: pages("failing", "failed") },
  "pages of finished jobs": {
    size: 300,
    prepare: ran("plain", (n) => ({ id: `j${n}` })),
    work: pages("plain", "done"),
  },
  "pages of a key": { size: 300, prepare: added(() => ({ key: "a" })), work: pages("plain", "ready", "a") },
  redrive: { size: 100, prepare: ran("failing"), work: ({ caller, failing }) => caller.redrive(failing) },
  "cancel by key": {
    size: 100,
    prepare: added(() => ({ key: "a" })),
    work: ({ caller, plain }) => caller.bulk("cancel", { queue: plain, key: "a" }),
  },
  results: {
    size: 50,
    prepare: ran("plain", (n) => ({ id: `j${n}` })),
    work: ({ caller, plain }, size) => Promise.all(many(size, (n) => caller.result(plain, `j${n}`))),
  },
  schedules: {
    size: 20,
    work: oneByOne(({ caller, plain }, n) => caller.schedules.set(every(`s${n}`, "1d", plain, BODY))),
  },
  "paused keys": { size: 100, work: oneByOne((app, n) => app.pauseKey(`customer-${n}`)) },
  "unread messages": {
    size: 75,
    prepare: lateRun,
    work: oneByOne(({ caller, runs }, n) => caller.send(runs, "run", "m", n)),
  },
  signals: {
    size: 50,
    prepare: lateRun,
    work: oneByOne(({ caller, runs }, n) => caller.signal(runs, "run", `s${n}`, n)),
  },
  steps: { size: 50, work: runWith("steps") },
  children: { size: 200, work: runWith("children") },
};

const BROKERS: Record<string, () => Promise<{ readonly url: string; stop(): unknown }>> = {
  async SQLite() {
    const scratch = new Scratch();
    return { url: `sqlite:${scratch.file()}`, stop: () => scratch.remove() };
  },
  Redis: () => startRedis(),
  NATS: () => startNats(),
  Postgres: () => startPostgres(),
};

/** Returns the bytes, the requests and the CPU time. SQLite has no link, so it has only the last. */
async function costsOf(
  url: string,
  way: string,
  { prepare, work }: Feature,
  size: number,
): Promise<number[]> {
  using link = url.startsWith("sqlite:") ? undefined : await countingLink(url);
  await using app = appOn(link?.url ?? url, way);
  // Opening the queues is no part of the work.
  await app.runAll();
  await prepare?.(app, size);
  function read(): number[] {
    const { user, system } = process.cpuUsage();
    return [link?.seen.bytes ?? Number.NaN, link?.seen.writes ?? Number.NaN, user + system];
  }
  const before = read();
  await work(app, size);
  return read().map((after, at) => after - (before[at] as number));
}

/** Returns the names that an argument chooses, or else all. */
function chosen(names: readonly string[]): readonly string[] {
  const some = names.filter((name) => Bun.argv.slice(2).some((part) => name.includes(part)));
  return some.length > 0 ? some : names;
}

const rows: { readonly line: string; readonly worst: number }[] = [];
for (const broker of chosen(Object.keys(BROKERS))) {
  const server = await (BROKERS[broker] as (typeof BROKERS)[string])();
  await using _ = { [Symbol.asyncDispose]: async () => void (await server.stop()) };
  for (const name of chosen(Object.keys(FEATURES)))
    for (const way of chosen(WAYS)) {
      const feature = FEATURES[name] as Feature;
      // Otherwise the usual size would also pay for compiling the code, and hide the growth.
      await costsOf(server.url, way, feature, feature.size);
      const usual = await costsOf(server.url, way, feature, feature.size);
      const large = await costsOf(server.url, way, feature, 10 * feature.size);
      const ratios = ["bytes", "requests", "CPU"]
        .map((what, at) => [what, (large[at] as number) / (usual[at] as number)] as const)
        .filter(([, ratio]) => !Number.isNaN(ratio));
      const figures = ratios.map(([what, ratio]) => `${what} ${written(ratio)}`).join(", ");
      const line = `${`${broker}, ${way}: ${feature.size} ${name}`.padEnd(48)} ${figures}`;
      rows.push({ line, worst: Math.max(...ratios.map(([, ratio]) => ratio)) });
      console.log(line);
    }
}
console.log("\nThe worst five:");
for (const { line } of rows.sort((a, b) => b.worst - a.worst).slice(0, 5)) console.log(line);
