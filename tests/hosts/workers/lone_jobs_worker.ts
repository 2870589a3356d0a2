/** An app with four queues, which records its broker's surveys. `POST /call` calls its `jobs`, and the rest is its API. */
import { env } from "cloudflare:workers";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { RedisBroker } from "../../../adapters/redis/mod.ts";
import { createJobs, queue } from "../../../runtimes/app/workers_nats.ts";

const report = async ({ body }) => await (await fetch(`${env.SINK}/${body}`)).text();
/** No regular poll comes during a test. */
const options = { pollMs: { min: 600_000, max: 600_000 } };
const surveys = [];
let connections = 0;

function broker({ EDDY_BROKER: url, EDDY_BROKER_TOKEN: token }) {
  const own = token ? new RedisBroker({ url, token }) : new NatsBroker({ url });
  const [survey, close] = [own.survey.bind(own), own.close.bind(own)];
  connections += 1;
  own.close = () => close().finally(() => (connections -= 1));
  own.survey = (asked, timeoutMs) => {
    surveys.push(asked.map(({ name }) => name).join(""));
    return survey(asked, timeoutMs);
  };
  return own;
}

const jobs = createJobs({ queues: [..."abcd"].map((name) => queue(name).handle(report, options)), broker });

export class EddyQueue extends jobs.QueueObject {}

const dashboard = jobs.dashboard();

export default {
  async fetch(request) {
    if (new URL(request.url).pathname !== "/call") return await dashboard(request);
    const [method, to, ...args] = await request.json();
    if (method === "surveysAtRest") return Response.json(connections === 0 ? surveys.splice(0) : []);
    return Response.json(await jobs[method](queue(to), ...args));
  },
  scheduled: jobs.scheduled,
};
