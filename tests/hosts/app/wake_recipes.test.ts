// needs: redis, nats
/** Runs the recipes of docs/recipes/wake.md with the real SDKs, against local models of their services. */
import { afterAll, afterEach, expect, spyOn, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { createJobs, every, type Jobs, queue } from "../../../runtimes/app/mod.ts";
import { startRedisOverHttp } from "../../support/gateway.ts";
import { startNats } from "../../support/nats_server.ts";
import { pageAt } from "../../support/pages.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";

const ROOT = join(import.meta.dir, "../../..");
// The recipes find the SDKs from there.
const CACHE = join(ROOT, "tests/node_modules/.cache");
mkdirSync(CACHE, { recursive: true });
const folder = mkdtempSync(join(CACHE, "wake-"));
afterAll(() => rmSync(folder, { recursive: true }));
const env = { ...process.env };
afterEach(() => {
  for (const name of Object.keys(process.env)) if (!(name in env)) delete process.env[name];
});

const realFetch = fetch;
const fetches = spyOn(globalThis, "fetch").mockImplementation((async (input, init) => {
  expect(new URL(input instanceof Request ? input.url : input).hostname).toBe("127.0.0.1");
  return realFetch(input, init);
}) as typeof fetch);
afterAll(() => fetches.mockRestore());

async function load(file: string, ...changes: [string, string][]) {
  let code = pageAt("docs/recipes/wake.md").blocks.find((block) => block.file === file)?.body ?? "";
  for (const [from, to] of changes) {
    expect(code).toContain(from);
    code = code.replace(from, to);
  }
  await Bun.write(join(folder, file), code.replace("eddy/app", join(ROOT, "runtimes/app/mod.ts")));
  delete require.cache[join(folder, file)];
  return await import(join(folder, file));
}

const serve = (fetch: (request: Request) => Response | Promise<Response>) =>
  Bun.serve({ hostname: "127.0.0.1", port: 0, fetch });

interface Message {
  readonly id: string | null;
  readonly dueAt: number;
  readonly deliver: () => Promise<Response>;
}

/** A job is due in two seconds, and a second one in a week. */
async function expectChain({ jobs, emails }: { jobs: Jobs; emails: never }, messages: Message[]) {
  try {
    const soon = new Date(Date.now() + 2_000);
    await jobs.enqueueMany(emails, [
      { body: null, delay: soon },
      { body: null, delay: "7 days" },
    ]);
    await until("the first message has arrived", () => messages.length > 0);
    const [first] = messages as [Message];
    expect(first.dueAt).toBeGreaterThanOrEqual(+soon);
    await until("it is due", () => Date.now() >= first.dueAt);
    expect((await first.deliver()).status).toBe(200);
    await until("the second message has arrived", () => messages.length > 1);
    expect(await jobs.counts(emails)).toMatchObject({ ready: 0, running: 0, delayed: 1 });
    expect((messages[1]!.dueAt - first.dueAt) / 86_400_000).toBeWithin(0.99, 2.01);
    expect(new Set(messages.map(({ id }) => id ?? first.id)).size).toBe(2);
  } finally {
    await jobs.close();
  }
}

/** Imitates QStash with its flow control. It drops no copy, as if they all came over ten minutes apart. */
function serveQStash(messages: Message[], appUrl: URL) {
  const lastOfKey = new Map<string, Promise<Response>>();
  const qstash = serve(({ url, headers }) => {
    if (headers.get("authorization") !== "Bearer token") return new Response(null, { status: 401 });
    const init = {
      method: headers.get("upstash-method") ?? "POST",
      headers: [...headers].flatMap(([name, value]) =>
        name.startsWith("upstash-forward-")
          ? [[name.replace("upstash-forward-", ""), value] as [string, string]]
          : [],
      ),
    };
    expect(headers.get("upstash-not-before")).toMatch(/^\d+$/);
    const send = () => fetch(url.split("/v2/publish/")[1]!, init);
    const key = headers.get("upstash-flow-control-key");
    const isSerial = key !== null && headers.get("upstash-flow-control-value") === "parallelism=1";
    messages.push({
      id: headers.get("upstash-deduplication-id"),
      dueAt: Number(headers.get("upstash-not-before")) * 1_000,
      deliver() {
        // A delivery lasts until the end of the response's body.
        const delivery = Promise.resolve(isSerial && lastOfKey.get(key))
          .then(send)
          .then(async (response) => new Response(await response.text(), response));
        if (isSerial) lastOfKey.set(key, delivery);
        return delivery;
      },
    });
    return Response.json({ messageId: `msg_${messages.length}` }, { status: 201 });
  });
  Object.assign(process.env, {
    QSTASH_URL: qstash.url.origin,
    QSTASH_TOKEN: "token",
    UPSTASH_DISABLE_TELEMETRY: "1",
    CRON_SECRET: "secret",
    CRON_URL: `${appUrl}api/cron`,
  });
  return qstash;
}

test("QStash", async () => {
  const messages: Message[] = [];
  using app = serve((request): Promise<Response> => recipe.cron(request));
  using _qstash = serveQStash(messages, app.url);
  process.env.EDDY_BROKER = "memory:";
  const recipe = await load("jobs.ts");
  await expectChain(recipe, messages);
}, 60_000);

test.each(["Redis", "NATS"])(
  "QStash on %s: copies of a wake-up keep to the concurrency",
  async (name) => {
    await using stack = new AsyncDisposableStack();
    const server = name === "Redis" ? await startRedisOverHttp() : await startNats();
    stack.defer(() => server.stop());
    Object.assign(
      process.env,
      "gateway" in server
        ? { EDDY_BROKER: server.gateway.url, EDDY_BROKER_TOKEN: server.gateway.token }
        : { EDDY_BROKER: server.url },
    );

    const sent: unknown[] = [];
    let [running, mostRunning] = [0, 0];
    const emails = queue("emails").handle(
      async ({ body }) => {
        mostRunning = Math.max(mostRunning, ++running);
        await Bun.sleep(100);
        running -= 1;
        sent.push(body);
      },
      { concurrency: 2 },
    );
    const nightly = every("nightly", "24h", emails, null, {
      start: new Date(Math.floor(Date.now() / 1_000 + 43_200) * 1_000),
    });
    const options = { queues: [emails], schedules: [nightly], log() {} };
    // Each request gets a new instance, which does not know what the others have asked for.
    using app = serve(async (request): Promise<Response> => {
      const instance = recipe.instance(options);
      stack.defer(() => instance.close());
      return await instance.cron()(request);
    });
    const messages: Message[] = [];
    using _qstash = serveQStash(messages, app.url);
    const recipe = await load(
      "jobs.ts",
      [
        "const jobs = createJobs({\n  queues: [emails],",
        "const instance = (options) => createJobs({ ...options,",
      ],
      ["export const cron = jobs.cron();", ""],
    );

    // A slow instance may round to another second, so only the messages with one id count as copies.
    const copies = () => messages.filter(({ id }) => id === messages.at(-1)?.id);
    await until("the cron has left its copies", async () => {
      await (await fetch(app.url, { headers: { authorization: "Bearer secret" } })).json();
      return copies().length === sized(6, 24);
    });

    // The brokers' clocks cannot skip to the night, so an app without `wake` adds the night's mails.
    const producer = createJobs({});
    stack.defer(() => producer.close());
    await producer.enqueueMany(
      emails,
      Array.from({ length: 60 }, (_, body) => ({ body })),
    );
    await Promise.all(copies().map(({ deliver }) => deliver()));
    expect({ mails: new Set(sent).size, mostRunning }).toEqual({ mails: 60, mostRunning: 2 });
  },
  240_000,
);

test("Vercel Queues", async () => {
  const messages: Message[] = [];
  const acked: string[] = [];
  using queues = serve(async (request) => {
    const { headers, method, url } = request;
    if (method !== "POST") {
      if (method === "DELETE") acked.push(url.split("/").at(-1)!);
      return new Response(null, { status: 204 });
    }
    const delay = Number(headers.get("vqs-delay-seconds"));
    expect(delay).toBeLessThan(Number(headers.get("vqs-retention-seconds")));
    expect(headers.get("vqs-deployment-id")).toBeNull();
    const messageId = `msg_${messages.length}`;
    const event = {
      "content-type": "application/json",
      "ce-type": "com.vercel.queue.v2beta",
      "ce-vqsqueuename": url.split("/").at(-1)!,
      "ce-vqsconsumergroup": "route",
      "ce-vqsmessageid": messageId,
      "ce-vqsreceipthandle": messageId,
    };
    const body = await request.text();
    messages.push({
      id: headers.get("vqs-idempotency-key"),
      dueAt: Date.now() + delay * 1_000,
      deliver: () => route.POST(new Request("http://127.0.0.1/api/wake", { method, headers: event, body })),
    });
    return Response.json({ messageId }, { status: 201 });
  });
  Object.assign(process.env, { EDDY_BROKER: "memory:", VERCEL_DEPLOYMENT_ID: "dpl_old" });
  const local = `region: "iad1", token: "token", resolveBaseUrl: () => new URL("${queues.url}"),`;
  const recipe = await load("lib/jobs.ts", ["new QueueClient({", `new QueueClient({ ${local}`]);
  const route = await load("app/api/wake/route.ts", ["@/lib/jobs", join(folder, "lib/jobs.ts")]);
  await expectChain(recipe, messages);
  expect(acked).toEqual(["msg_0"]);
}, 60_000);
