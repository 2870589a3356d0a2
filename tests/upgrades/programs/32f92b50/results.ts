/** A file for `eddy serve`, whose batches give each job a result, on NATS with kept ids and the rates of keys. */
import { NatsBroker, type NatsBrokerOptions } from "../../../../adapters/nats/mod.ts";
import { type BatchJob, createJobs, queue } from "../../../../runtimes/app/mod.ts";

const lengths = queue<string>("lengths").returns<number>();
const rate = { jobs: 10, per: "1h" } as const;
const handler = lengths.handleBatch(
  (batch) => {
    for (const job of batch) job.ack(job.body.length);
    // @ts-expect-error: the queue declares its result.
    batch[0]?.ack("seven");
  },
  { limits: { perKey: { rate } } },
);

const options: NatsBrokerOptions = { url: "ws://127.0.0.1:8080", keepIds: true };
export const jobs = createJobs({ broker: () => new NatsBroker(options), queues: [handler] });

export const fake = (job: BatchJob<string>): BatchJob<string> => ({ ...job, ack() {} });
export const limited: Promise<unknown> = jobs.limitKey(lengths, "acme", { rate });

export default {
  async fetch(request: Request): Promise<Response> {
    const { id } = await jobs.enqueue(lengths, await request.text(), { key: "acme" });
    const length: number = await jobs.result(lengths, id);
    return Response.json({ length });
  },
};
