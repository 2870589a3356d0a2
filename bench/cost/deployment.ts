/**
 * Runs a template's own `index.ts` in workerd, and calls it as its users do.
 *
 * @module
 */
import { resolve } from "node:path";
import type { BunPlugin } from "bun";
import { Workerd } from "../../tests/support/workerd.ts";
import type { App, Body } from "./worker.ts";

const ROOT = resolve(import.meta.dir, "../..");
const TOKEN = "cost-token";
const ENTRIES = { workers: "object_entry.ts", "workers-redis": "redis_entry.ts" } as const;

type Template = keyof typeof ENTRIES;

/** Gives a template the measured queues, and Eddy's source instead of the package. */
function templatePlugin(template: Template): BunPlugin {
  const index = resolve(ROOT, "templates", template, "index.ts");
  return {
    name: "template",
    setup(build) {
      build.onResolve({ filter: /^measured-template$/ }, () => ({ path: index }));
      build.onResolve({ filter: /^eddy\/app$/ }, () => ({
        path: resolve(ROOT, "runtimes/app/cloudflare.ts"),
      }));
      build.onResolve({ filter: /^eddy\// }, ({ path }) => ({
        path:
          path === "eddy/workers"
            ? resolve(ROOT, "runtimes/app/workers_mod.ts")
            : resolve(ROOT, path.slice("eddy/".length), "mod.ts"),
      }));
      build.onLoad({ filter: /templates\/[\w-]+\/worker\.ts$/ }, async ({ path }) => {
        const measured = `import { env } from "cloudflare:workers";
import { APPS } from ${JSON.stringify(resolve(import.meta.dir, "worker.ts"))};`;
        return {
          contents:
            measured + (await Bun.file(path).text()).replace("queues: [greetings]", "...APPS[env.APP]"),
          loader: "ts",
        };
      });
    },
  };
}

export class Deployment {
  readonly workerd: Workerd;
  readonly #app: App;

  private constructor(workerd: Workerd, app: App) {
    this.workerd = workerd;
    this.#app = app;
  }

  /** Starts a template, calls `work`, and stops the template. */
  static async run<T>(
    template: Template,
    variables: { readonly APP: App } & Record<string, string>,
    work: (deployment: Deployment) => Promise<T>,
  ): Promise<T> {
    const workerd = await Workerd.start({
      entry: resolve(import.meta.dir, ENTRIES[template]),
      plugins: [templatePlugin(template)],
      bindings: { ...variables, EDDY_TOKEN: TOKEN },
      ...(template === "workers" && { objects: { EDDY_QUEUE: "Metered" } }),
    });
    try {
      return await work(new Deployment(workerd, variables.APP));
    } finally {
      await workerd.stop();
    }
  }

  /** Sends a GET, or a POST if there is a body. */
  call<T>(path: string, body?: object): Promise<T> {
    const headers = { authorization: `Bearer ${TOKEN}`, "content-type": "application/json" };
    return this.workerd.json<T>(path, {
      headers,
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    });
  }

  /** Enqueues jobs in one request, to the queue with this index. */
  enqueue(count: number, job: { body: Body; delayMs?: number } = { body: {} }, index = 0): Promise<unknown> {
    const path = `/v1/queues/${this.#app}-${index}`;
    if (count === 1 && job.delayMs === undefined) return this.call(`${path}/jobs`, job.body);
    return this.call(`${path}/batch`, { requestId: crypto.randomUUID(), jobs: Array(count).fill(job) });
  }

  /** Enqueues a job that waits for a signal. Returns the function that sends it. */
  async enqueueWaiting(): Promise<() => Promise<unknown>> {
    const { id } = (await this.enqueue(1, { body: { wait: "signal" } })) as { id: string };
    return () => this.call(`/v1/queues/${this.#app}-0/jobs/${id}/signals/go`, {});
  }

  /** Calls a route of the meter. Fails if a job was lost or ran twice, which would falsify the figures. */
  async expectRuns(path: string, jobs: number): Promise<void> {
    const ran = await this.call<number>(path);
    if (ran !== jobs) throw new Error(`${ran} jobs ran instead of ${jobs}`);
  }
}

export async function times(count: number, work: (index: number) => Promise<unknown>): Promise<void> {
  for (let index = 0; index < count; index += 1) await work(index);
}
