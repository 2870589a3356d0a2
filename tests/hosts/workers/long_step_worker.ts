/** Two queues in objects, whose runs call an API. The test holds the call of a long step open. */
import { env } from "cloudflare:workers";
import { createJobs, createQueueObject, queue } from "../../../runtimes/app/workers_mod.ts";
import { inFirstAttempt } from "../../support/first_attempt.ts";

export interface Work {
  name: string;
  calls?: number;
  /** Makes the calls where Eddy cannot count them. */
  hidden?: boolean;
  /** Invokes so many runs of the other queue, one after the other. */
  children?: number;
  /** Enqueues a run in the other queue with `jobs.enqueue`, which does the same, so many times. */
  passes?: number;
}

const { API, BUDGET } = env as Record<string, string>;

const workflow = (name: string, other: string) =>
  queue<Work>(name).workflow(
    async (run) => {
      const { name, calls = 1, hidden, children = 0, passes = 0 } = run.body;
      for (let n = 0; n < children; n++)
        await run.invoke(`${n}`, queue<Work>(other), { name: `${name}.${n}` });
      await run.step(
        "call",
        inFirstAttempt(async () => {
          const send = hidden ? Reflect.get(globalThis, "eddyBindingFetch") : fetch;
          for (let n = 0; n < calls; n++) await send(`${API}/${name}/${n}`);
          if (passes > 0)
            await jobs.enqueue(queue<Work>(other), { name: `pass${passes}`, passes: passes - 1 });
        }),
      );
    },
    { concurrency: 10 },
  );

const jobs: ReturnType<typeof createJobs> = createJobs({
  queues: [workflow("a", "b"), workflow("b", "a")],
  plan: "free",
  budget: JSON.parse(BUDGET as string),
});

export class EddyQueue extends createQueueObject(jobs) {}

export default {
  async fetch(request: Request) {
    const to = queue<Work>(new URL(request.url).pathname.slice(1));
    await Promise.all(((await request.json()) as Work[]).map((work) => jobs.enqueue(to, work)));
    return Response.json(null);
  },
};
