/** An app that sees each request as if it had come to the host in the header `x-host`. */
import { createJobs, queue } from "../../../runtimes/app/cloudflare.ts";

const mails = queue("mails").handle(() => {});
const jobs = createJobs({ queues: [mails], log: () => {} });
const dashboard = jobs.dashboard();
const admin = jobs.dashboard({ basePath: "/admin", authorize: () => true });

export class EddyQueue extends jobs.QueueObject {}

export default {
  async fetch(given: Request) {
    const url = new URL(given.url);
    url.hostname = given.headers.get("x-host");
    if (url.pathname !== "/stream")
      return (url.pathname.startsWith("/admin") ? admin : dashboard)(new Request(url, given));
    url.searchParams.set("token", await jobs.streamToken(mails, "a"));
    return jobs.stream(new Request(url, given));
  },
};
