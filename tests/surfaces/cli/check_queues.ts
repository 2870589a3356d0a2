/** The deployed code of `check.test.ts`. */

import { PermanentError, queue, type Run } from "../../../src/mod.ts";

export async function order(run: Run): Promise<void> {
  // The large value makes the journal outgrow its job.
  await run.step("charge", () => (run.body === "large" ? "x".repeat(300_000) : 1));
  if (run.body === "bad") await run.step("fail", () => Promise.reject(new PermanentError("no")));
  await run.waitFor("review");
}

export const options = {
  queues: [queue("orders").workflow(order), queue("others").workflow(order), queue("plain").handle(() => {})],
  log: () => {},
};
