/** An app whose jobs call the service through real clients, which have timeouts of their own. */
import { createJobs, queue } from "eddy/app";
import ky from "ky";
import OpenAI from "openai";
import { callService, options, settings, workerOf } from "./inside.ts";

const { service, timeout } = settings;

const CLIENTS = {
  ky: (path, searchParams, timeout) => ky.post(`${service}/${path}`, { searchParams, timeout }).text(),
  openai(path, defaultQuery, timeout) {
    const { chat } = new OpenAI({ baseURL: `${service}/${path}`, apiKey: "none", defaultQuery, timeout });
    return chat.completions.create({ model: "mock", messages: [{ role: "user", content: "Help" }] });
  },
};

async function answerTicket({ body: { name, ...asked } }) {
  await callService("rows", { name, ms: 20 });
  await CLIENTS.openai(`model/${name}`, asked);
  await new Promise((resolve) => setTimeout(resolve, 400));
  await CLIENTS.ky(`replies/${name}`, { ms: 20 }, timeout);
}

async function fanOut({ body: { name, client = "ky", ...asked } }) {
  await callService("lookups", { name, ms: 5 });
  await Promise.all(
    Array.from({ length: 20 }, (_, n) => CLIENTS[client](`hooks/${name}-${n}`, asked, timeout)),
  );
}

async function leavePing({ body }) {
  await callService("pages", body);
  callService("pings", { ...body, held: true }).catch(() => {});
}

export const jobs = createJobs({
  ...options,
  queues: [
    queue("tickets").handle(answerTicket, { concurrency: 20 }),
    queue("webhooks").handle(fanOut, { concurrency: 5 }),
    queue("visits").handle(leavePing, { timeout: "1m" }),
    queue("mails").handle(({ body }) => callService("mails", body)),
  ],
});

export class EddyQueue extends jobs.QueueObject {}
export default workerOf(jobs);
