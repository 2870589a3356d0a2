/** Runs a template's index.ts in workerd with the free plan's rules, beside an API that records its calls. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import type { JobsOptions } from "../../../runtimes/app/options/options.ts";
import type { HandlerOptions, QueueSizes } from "../../../src/mod.ts";
import { Workerd } from "../../support/workerd.ts";
import type { Calls } from "./free_plan_worker.ts";

const ROOT = resolve(import.meta.dir, "../../..");
const headers = { authorization: "Bearer test" };

export interface TemplateOptions {
  /** Chooses the template `workers-redis`, with a plain cron. Default: the template `workers`. */
  redis?: { url: string; token: string };
  /** Binds its object as `EDDY_DRAINS`. */
  drains?: boolean;
  /** More options of `createJobs`. */
  jobs?: Pick<JobsOptions, "budget" | "patchFetch">;
  queues?: number;
  /** Gives the first queue a workflow instead of a handler. */
  workflow?: boolean;
  options?: HandlerOptions;
  /** The API responds to a call when this has resolved. */
  onCall?: (path: string) => unknown;
}

/** `createJobs` imports its bindings, but the rules count the calls of those that `fetch` gets. */
function withCountedBindings(source: string) {
  return `import { withEnv } from "cloudflare:workers";
${source.replace("export default", "const app =")}
export default { fetch: (request, env) => withEnv(env, () => app.fetch(request)) };`;
}

export async function startTemplate({
  redis,
  drains,
  workflow = false,
  jobs = {},
  queues = 1,
  options = {},
  onCall,
}: TemplateOptions) {
  const calls: string[] = [];
  const api = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch(request) {
      const { origin, pathname, search } = new URL(request.url);
      if (search === "?redirect") return Response.redirect(origin + pathname);
      calls.push(pathname);
      await onCall?.(pathname);
      return new Response(null, { status: 204 });
    },
  });
  const folder = mkdtempSync(join(tmpdir(), "eddy-template-"));
  const entry = join(folder, "index.ts");
  const read = (file: string) =>
    readFileSync(join(ROOT, "templates", redis ? "workers-redis" : "workers", file), "utf8");
  const source = [
    read("worker.ts")
      .replace("queues: [greetings]", "queues")
      .replace('plan: "free"', `$&, ...${JSON.stringify(jobs)}`)
      .replaceAll("export ", ""),
    `import { queues } from ${JSON.stringify(join(import.meta.dir, "free_plan_worker.ts"))};`,
    read("index.ts").replace(/import .*worker.ts";/, ""),
  ].join("\n");
  writeFileSync(
    entry,
    (redis ? source : withCountedBindings(source))
      .replaceAll('"eddy/workers"', JSON.stringify(join(ROOT, "runtimes/app/workers_mod.ts")))
      .replaceAll('"eddy/app"', JSON.stringify(join(ROOT, "runtimes/app/cloudflare.ts"))),
  );
  const workerd = await Workerd.start({
    entry,
    folder,
    assets: { directory: join(ROOT, "dist/assets"), binding: "EDDY_ASSETS" },
    objects: drains ? { EDDY_DRAINS: "EddyQueue" } : redis ? {} : { EDDY_QUEUE: "EddyQueue" },
    rules: { requests: 50, connections: 6, depth: 16, frozenClock: true },
    bindings: {
      EDDY_TOKEN: "test",
      API: api.url.origin,
      QUEUES: `${queues}`,
      WORKFLOW: workflow ? "true" : "",
      OPTIONS: JSON.stringify(options),
      ...(redis && { EDDY_BROKER: redis.url, EDDY_BROKER_TOKEN: redis.token }),
    },
  });
  const get = <T>(path: string) => workerd.json<T>(path, { headers });
  /** Runs the cron, or lets the objects work. */
  const work = async () => {
    if (!redis || drains) await Bun.sleep(50);
    else if ((await workerd.scheduled()) !== "ok") throw new Error("The cron failed");
  };
  return {
    calls,
    workerd,
    get,
    work,
    enqueue: (bodies: Calls[], queue = "q0") =>
      workerd.json(`/v1/queues/${queue}/jobs`, {
        method: "POST",
        headers: { ...headers, "content-type": "application/x-ndjson" },
        body: bodies.map((body) => JSON.stringify(body)).join("\n"),
      }),
    /** Works until the first queue has nothing but dead letters. Returns their number. */
    async finish() {
      for (;;) {
        const { queues } = await get<{ queues: [{ sizes: QueueSizes }] }>("/v1/queues");
        const { ready, delayed, held, dead } = queues[0].sizes;
        if (ready + delayed + held === 0) return dead;
        await work();
      }
    },
    async [Symbol.asyncDispose]() {
      await workerd.stop();
      await api.stop(true);
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
