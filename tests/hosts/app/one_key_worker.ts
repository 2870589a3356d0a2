/** A Worker that fills a queue, cancels keys and a parent, and lets jobs fail. */
import { createJobs, queue } from "../../../runtimes/app/cloudflare.ts";

const mails = queue("mails").handle(() => {});
const broken = queue("broken").workflow(() => Promise.reject(new Error("no")), {
  keepDead: { most: 2, for: "3s" },
});
const links = queue("links");
const chain = links.handle(async (job) => {
  await new Promise((resolve) => setTimeout(resolve, 5));
  await job.enqueue(links, null, { key: "4" });
});
/** One that begins is left as a dead letter. */
const children = queue("children").handle(() => Promise.reject(new Error("begun")), { maxAttempts: 1 });
const parents = queue("parents").workflow((run) =>
  Promise.all(Array.from({ length: 20 }, () => run.invoke("mail", children, null))),
);
const jobs = createJobs({ queues: [mails, broken, chain, children, parents], log() {} });

export const { QueueObject } = jobs;

const ROUTES: Record<string, (value: string) => Promise<unknown>> = {
  async fill(keys) {
    await jobs.pauseQueue(mails);
    const many = Array.from({ length: 2_000 }, (_, body) => ({
      body,
      key: `${body % Number(keys)}`,
      delay: body < 1_000 ? "1d" : 0,
    }));
    return (await jobs.enqueueMany(mails, many)).length;
  },
  async cancel(given) {
    let cursor = given || undefined;
    const ended = await jobs
      .bulk("cancel", { key: "4" }, { cursor, onProgress: (page) => (cursor = page.cursor) })
      .then(
        ({ isIncomplete }) => !isIncomplete,
        () => false,
      );
    return { ended, cursor };
  },
  few: () =>
    Promise.all(
      [mails, children, parents].map((one) => jobs.enqueue(one, null, { key: "few", delay: "1d" })),
    ),
  cancelFew: () =>
    jobs.bulk("cancel", { key: "few" }).then(
      ({ isIncomplete }) => !isIncomplete,
      () => false,
    ),
  fewLeft: () =>
    Promise.all(
      [mails, children, parents].map(
        async (one) => (await jobs.peek(one, { state: "delayed", key: "few" })).jobs,
      ),
    ),
  left: async () => ({
    ...(await jobs.counts(mails)),
    ofKey: [
      (await jobs.peek(mails, { state: "ready", key: "4" })).jobs,
      (await jobs.peek(mails, { state: "delayed", key: "4" })).jobs,
    ].flat(),
  }),
  chains: () => jobs.enqueueMany(links, Array(30).fill({ body: null, key: "4" })),
  links: () => jobs.counts(links),
  parent: () => jobs.pauseQueue(children).then(() => jobs.enqueue(parents, null, { id: "p" })),
  async cancelParent() {
    await jobs.pauseQueue(parents);
    await jobs.cancel(parents, "p");
    await jobs.resumeQueue(children);
    return null;
  },
  children: () => jobs.counts(children),
  fail: () =>
    jobs.enqueueMany(
      broken,
      Array.from({ length: 12 }, (_, body) => ({ body })),
    ),
  failed: async () =>
    (await jobs.list({ queue: broken })).runs.length +
    Object.values(await jobs.counts(broken)).reduce((a, b) => a + b),
};

export default {
  async fetch({ url }: Request): Promise<Response> {
    const [, name = "", value = ""] = new URL(url).pathname.split("/");
    return Response.json(await ROUTES[name]!(value));
  },
  scheduled: jobs.scheduled,
};
