/** Queues that note which tenant their code sees, on any runtime. */
import type { AsyncLocalStorage } from "node:async_hooks";
import type { Jobs, JobsOptions } from "../../../runtimes/app/mod.ts";
import { PermanentError, queue } from "../../../src/mod.ts";

export interface Seen {
  /** The number of requests whose job has reached its end. */
  ended: number;
  readonly wrong: string[];
}

export function tenantApp(tenant: AsyncLocalStorage<string>, createJobs: (options: JobsOptions) => Jobs) {
  const seen: Seen = { ended: 0, wrong: [] };
  const check = (place: string, expected?: string): void => {
    if (tenant.getStore() !== expected && !seen.wrong.includes(place)) seen.wrong.push(place);
  };
  const plain = queue<string>("plain").handle((job) => {
    check("plain");
    // workerd has no enterWith.
    if (!("WebSocketPair" in globalThis)) tenant.enterWith(job.body);
    seen.ended += 1;
  });
  const retried = new Set<string>();
  const slow = queue<string>("slow").handle(
    async ({ id, attempt, signal }) => {
      // On a busy machine, a later attempt can time out too.
      if (attempt > 1) return retried.has(id) || (retried.add(id) && seen.ended++);
      await new Promise((resolve) => signal.addEventListener("abort", () => resolve(check("abort"))));
      throw signal.reason;
    },
    { timeout: 20, maxAttempts: 100, concurrency: 10, backoff: () => check("backoff") ?? 0 },
  );
  const batch = queue<string>("batch").handleBatch((all) => {
    check("batch");
    seen.ended += all.length;
  });
  const flow = queue<string>("flow").workflow(
    (run) => {
      check("workflow");
      return tenant.run(run.body, async () => {
        const undo = (): void => {
          check("undo", run.body);
          seen.ended += 1;
        };
        // biome-ignore lint/suspicious/noThenProperty: like the query of an ORM, it starts when it is awaited
        const query = { then: (resolve: (value: unknown) => void) => resolve(check("query", run.body)) };
        await run.step("save", () => query, { undo });
        const helper = (async () => {
          await run.step("fail", () => {
            check("step", run.body);
            run.progress(1);
            throw new PermanentError("no");
          });
        })();
        await run.sleep("replay", "20ms");
        await helper;
      });
    },
    { concurrency: 50 },
  );
  const jobs = createJobs({
    queues: [plain, slow, batch, flow],
    log: (_level, _message, { queue }) => queue === "slow" && check("log"),
    on: () => check("listener"),
    around: (run) => {
      check("around");
      return run();
    },
  });
  const request = (index: number, then: () => unknown): Promise<void> =>
    tenant.run(`tenant ${index % 50}`, async () => {
      const own = tenant.getStore() as string;
      await jobs.enqueue(
        index % 100 === 1 ? slow : index % 7 === 0 ? flow : index % 7 < 4 ? plain : batch,
        own,
      );
      await then();
      check("request", own);
    });
  return { jobs, seen, request };
}
