/**
 * The Worker of `objects.test.ts`, for any version of Eddy.
 *
 * @module
 */
import type * as Workers from "../../../runtimes/cloudflare/mod.ts";
import { CaseQueue, type Version } from "./case_queue.ts";
import { checkAll, storeAll } from "./scenario.ts";

interface Env {
  readonly QUEUES: Workers.ObjectNamespace;
  readonly VERSION: string;
}

export function workerOf(
  eddy: Version["eddy"],
  workers: typeof Workers,
  schedules: Version["schedules"],
  ai: Version["ai"],
) {
  // This queue runs inside its object. The release puts its job off until today's code is deployed.
  const definition = (env: Env) => {
    const inside = eddy
      .queue("inside")
      .handle(
        (job) => (env.VERSION === "today" ? console.log(`Ran ${job.body}`) : job.retry({ delayMs: 5_000 })),
        { maxAttempts: 1_000 },
      );
    return eddy.defineWorker({ queues: [inside] });
  };

  async function fetch(request: Request, env: Env, ctx: Workers.InvocationContext): Promise<Response> {
    const broker = new workers.DurableObjectBroker({ namespace: env.QUEUES });
    const platform = workers.workersPlatform({ ctx, plan: "paid", trigger: "cron" });
    // With a time limit, a drain would keep waiting for the next job of a schedule.
    const limits = { ...platform.limits, wallMs: Number.POSITIVE_INFINITY };
    const version = { eddy, schedules, ai, broker, platform: { ...platform, limits } };
    if (env.VERSION === "today") return Response.json(await checkAll(version, await request.json()));
    await new CaseQueue(version, "inside").enqueue("the old job");
    const { withWorkflows, leftOut } = await request.json();
    return Response.json(await storeAll(version, withWorkflows, leftOut));
  }

  return { Queue: workers.queueObject<Env>({ definition }), handler: { fetch } };
}
