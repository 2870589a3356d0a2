/** Imports rows into Durable Objects, which also run them. Each request of the test makes one call. */
import { env } from "cloudflare:workers";
import { createJobs, createQueueObject, jobFor, queue } from "../../../runtimes/app/workers_mod.ts";
import { DurableObjectBroker } from "../../../runtimes/cloudflare/mod.ts";
import { atEachRequest, atRequest, FAULTS, failing, rowsOf } from "./outages.ts";

let ran = [];
let summaries = [];
const rows = queue("rows").handle((job) => void ran.push(job.body), { concurrency: 20 });
const mails = queue("mails").handle((job) => void summaries.push([ran.length, job.group.done]));
const jobs = createJobs({ queues: [rows, mails], log() {} });
export class QueueObject extends createQueueObject(jobs) {}
const each = atEachRequest();

export default {
  async fetch(request: Request): Promise<Response> {
    const [, id, size, at, fault] = new URL(request.url).pathname.split("/");
    if (id === "progress") {
      const { ready, running } = await jobs.counts(rows);
      return Response.json({ left: ready + running, ran: ran.length, summaries: summaries.length });
    }
    if (id === "outcome") {
      const outcome = { different: new Set(ran).size, ran: ran.length, summaries };
      [ran, summaries] = [[], []];
      return Response.json({ ...outcome, groups: await jobs.groups(rows) });
    }
    const faultOf = at === "each" ? each : atRequest(Number(at), FAULTS[fault]);
    const broker = () => failing(new DurableObjectBroker({ namespace: env.EDDY_QUEUE }), faultOf);
    const producer = at === undefined ? jobs : createJobs({ broker, log() {} });
    const call = producer.enqueueMany(rows, rowsOf(Number(size)), { id, whenDone: jobFor(mails, null) });
    return Response.json(await call.then(() => "enqueued").catch(({ code, group }) => `${code} ${group}`));
  },
};
