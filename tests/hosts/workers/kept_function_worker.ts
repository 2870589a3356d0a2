/** A run in an object, with a tenant and an unread context, that waits for many messages, and calls an API after each. */

import { env } from "cloudflare:workers";
import { createJobs, createQueueObject, queue } from "../../../runtimes/app/workers_mod.ts";

let starts = 0;

const talk = queue<{ rounds: number }>("talk").workflow(async (run) => {
  starts += 1;
  const api = () => `${Object(env).API}/${run.headers.tenant}`;
  for (let round = 0; round < run.body.rounds; round++) {
    const calls = await run.receive<number>("next");
    await Promise.all(
      Array.from({ length: calls }, (_, n) =>
        run.step(`call ${n}`, async () => (await fetch(`${api()}/${round}/${n}`)).status, { maxAttempts: 1 }),
      ),
    );
  }
  return starts;
});

const jobs = createJobs({
  queues: [talk],
  plan: "free",
  context: () => ({}),
  headers: () => ({ tenant: "north" }),
});

export class EddyQueue extends createQueueObject(jobs) {}

export default {
  async fetch(request: Request) {
    const { rounds, calls } = (await request.json()) as { rounds: number; calls?: number };
    if (calls === undefined) return Response.json(await jobs.result(talk, "one"));
    return Response.json(await jobs.send(talk, "one", "next", calls, { start: { body: { rounds } } }));
  },
};
