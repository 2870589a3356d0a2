/**
 * The Worker of `objects.test.ts`, for any version of Eddy.
 *
 * @module
 */
import type * as Workers from "../../../runtimes/cloudflare/mod.ts";
import { CaseQueue, spelled, type Version } from "./case_queue.ts";
import { checkAll, storeAll } from "./scenario.ts";

interface Env {
  readonly QUEUES: Workers.ObjectNamespace;
}

export interface Traits extends Pick<Version, "lacksDurations"> {
  readonly isToday?: boolean;
}

export function workerOf(
  eddy: Version["eddy"],
  workers: typeof Workers,
  schedules: Version["schedules"],
  ai: Version["ai"],
  traits: Traits,
) {
  // This queue runs inside its object. The release puts its job off until today's code is deployed.
  const definition = () => {
    const inside = eddy
      .queue("inside")
      .handle(
        (job) =>
          traits.isToday ? console.log(`Ran ${job.body}`) : job.retry(spelled(traits, { delay: 5_000 })),
        { maxAttempts: 1_000 },
      );
    return eddy.defineWorker({ queues: [inside] });
  };

  async function fetch(request: Request, env: Env, ctx: Workers.InvocationContext): Promise<Response> {
    const broker = new workers.DurableObjectBroker({ namespace: env.QUEUES });
    const platform = workers.workersPlatform({ ctx, plan: "paid", trigger: "cron" });
    // With a time limit, a drain would keep waiting for the next job of a schedule.
    const limits = { ...platform.limits, wallMs: Number.POSITIVE_INFINITY };
    const version = { ...traits, eddy, schedules, ai, broker, platform: { ...platform, limits } };
    if (traits.isToday) return Response.json(await checkAll(version, await request.json()));
    await new CaseQueue(version, "inside").enqueue("the old job");
    const { withWorkflows, leftOut } = await request.json();
    return Response.json(await storeAll(version, withWorkflows, leftOut));
  }

  return { Queue: workers.queueObject<Env>({ definition }), handler: { fetch } };
}
