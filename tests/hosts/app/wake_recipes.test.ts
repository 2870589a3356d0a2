/** Runs the recipes of docs/recipes/wake.md with the real SDKs, against local models of their services. */
import { afterAll, afterEach, expect, spyOn, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import type { Jobs } from "../../../runtimes/app/mod.ts";
import { pageAt } from "../../support/pages.ts";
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

test("QStash", async () => {
  const messages: Message[] = [];
  using qstash = serve(({ url, headers }) => {
    if (headers.get("authorization") !== "Bearer token") return new Response(null, { status: 401 });
    const init = {
      method: headers.get("upstash-method") ?? "POST",
      headers: [...headers].flatMap(([name, value]) =>
        name.startsWith("upstash-forward-")
          ? [[name.replace("upstash-forward-", ""), value] as [string, string]]
          : [],
      ),
    };
    // Copies that QStash no longer recognizes must arrive one after another.
    expect(headers.get("upstash-flow-control-key")).toBe(headers.get("upstash-deduplication-id"));
    expect(headers.get("upstash-flow-control-value")).toBe("parallelism=1");
    expect(headers.get("upstash-not-before")).toMatch(/^\d+$/);
    messages.push({
      id: headers.get("upstash-deduplication-id"),
      dueAt: Number(headers.get("upstash-not-before")) * 1_000,
      deliver: () => fetch(url.split("/v2/publish/")[1]!, init),
    });
    return Response.json({ messageId: `msg_${messages.length}` }, { status: 201 });
  });
  using app = serve((request): Promise<Response> => recipe.cron(request));
  Object.assign(process.env, {
    EDDY_BROKER: "memory:",
    QSTASH_URL: qstash.url.origin,
    QSTASH_TOKEN: "token",
    UPSTASH_DISABLE_TELEMETRY: "1",
    CRON_SECRET: "secret",
    CRON_URL: `${app.url}api/cron`,
  });
  const recipe = await load("jobs.ts");
  await expectChain(recipe, messages);
}, 60_000);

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
