/** Prints the stores that two handlers and the app see, after `context` has entered one for each job. */
import { AsyncLocalStorage } from "node:async_hooks";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";

const entered = new AsyncLocalStorage<string>();
const seen: unknown[] = [];
const mails = queue("mails").handle(() => seen.push(entered.getStore()));
const jobs = createJobs({ broker: "memory:", queues: [mails], context: ({ id }) => entered.enterWith(id) });
for (const id of ["north", "south"]) await jobs.enqueue(mails, null, { id });
await jobs.drain();
await jobs.close();
console.log(JSON.stringify([...seen, entered.getStore()]));
