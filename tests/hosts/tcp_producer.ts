/** Enqueues a job at each URL in the arguments, and prints the outcomes. Closes nothing. */
import process from "node:process";
import { RedisTcpBroker } from "../../adapters/redis/tcp/mod.ts";

const SETTINGS = { leaseMs: 60_000, requestTimeoutMs: 20_000, dedupeWindowMs: 60_000 };

for (const url of process.argv.slice(2)) {
  const id = crypto.randomUUID();
  const outcome = await new RedisTcpBroker({ url })
    .queue("mail", SETTINGS)
    .enqueue(id, [{ id, body: "1", headers: {}, priority: "normal", delayMs: 0, dedupe: false }])
    .then(() => "accepted", String);
  console.log(outcome);
}
