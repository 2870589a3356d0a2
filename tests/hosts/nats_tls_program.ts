/** Runs a large job through each address in its arguments, and prints the outcomes. It must end by itself. */
import process from "node:process";
import { NatsBroker } from "../../adapters/nats/mod.ts";
import { createJobs, queue } from "../../runtimes/app/mod.ts";

/** Returns the error of the first attempt to connect, however long that takes. */
async function whyNot(url: string): Promise<string | undefined> {
  const broker = new NatsBroker({ url, token: process.env.EDDY_BROKER_TOKEN, connectTimeoutMs: 30_000 });
  let why: string | undefined;
  do why = await broker.queues(100).then(() => undefined, String);
  while (/no response yet|did not respond/.test(why ?? ""));
  await broker.close();
  return why;
}

async function run(broker: string): Promise<string> {
  const body = "é".repeat(50_000);
  let outcome = "lost";
  const mails = queue<string>("mails").handle((job) => {
    outcome = job.body === body ? "ran" : "damaged";
  });
  const jobs = createJobs({ queues: [mails], broker });
  await jobs.enqueue(mails, body);
  await jobs.drain();
  await jobs.close();
  return outcome;
}

for (const url of process.argv.slice(2)) console.log((await whyNot(url)) ?? (await run(url)));
