/** Answers one request with a new app that has the given variables, and returns what that app logged. */
import { env } from "cloudflare:workers";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/cloudflare.ts";

export default {
  async fetch(given: Request) {
    const { path, token, readToken, bearer, redisUrl } = await given.json();
    Object.assign(env, { EDDY_TOKEN: token, EDDY_HTTP_READ_TOKEN: readToken });
    const lines: unknown[] = [];
    const jobs = createJobs({
      queues: [queue("mails").handle(() => {})],
      broker: () =>
        redisUrl === undefined
          ? new MemoryBroker({ now: Date.now })
          : new RedisBroker({ url: redisUrl, token: "hush" }),
      log: (...line) => void lines.push(line),
    });
    const headers = bearer === undefined ? {} : { Authorization: `Bearer ${bearer}` };
    const response = await jobs.dashboard()(new Request(`https://queue.example${path}`, { headers }));
    return Response.json({ status: response.status, json: await response.json(), lines });
  },
};
