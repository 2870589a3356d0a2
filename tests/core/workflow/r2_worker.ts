/**
 * A workflow in a Durable Object whose steps return the results of R2.
 *
 * @module
 */
import { createJobs, queue } from "../../../runtimes/app/cloudflare.ts";

interface R2Object {
  readonly key: string;
  readonly size: number;
  text(): Promise<string>;
}

type Bucket = Record<"put" | "get", (...parts: string[]) => Promise<R2Object>> & {
  list(): Promise<{ objects: R2Object[] }>;
};

const files = queue("files").workflow(async (run) => {
  const bucket = (run.context as { FILES: Bucket }).FILES;
  const put = await run.step("put", () => bucket.put("a", "abc"));
  const got = await run.step("get", () => bucket.get("a"));
  const { objects } = await run.step("list", () => bucket.list());
  await run.sleep("replay", "1s");
  const text = await (async () => got.text())().catch(String);
  return [put.size, got.key, objects.map(({ key }) => key), text];
});

const jobs = createJobs({ queues: [files], context: ({ env }) => ({ FILES: env.FILES }) });

export class EddyQueue extends jobs.QueueObject {}

export default {
  async fetch(): Promise<Response> {
    const { id } = await jobs.enqueue(files, null);
    return Response.json(await jobs.result(files, id));
  },
};
