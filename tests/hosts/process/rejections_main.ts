/** Runs workflows whose helpers fail unawaited, while the app has rejections of its own. */
import process from "node:process";
import { setImmediate } from "node:timers";
import { setTimeout } from "node:timers/promises";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { PermanentError, queue } from "../../../src/mod.ts";

const [mode, app] = process.argv.slice(2);
const counts = { failed: 0, ended: 0, unheard: 0, foreign: 0 };
const own = new Error("The app's own");
const reject = (): void => {
  counts.unheard += 1;
  void Promise.reject(own);
};
const rejectInEachTurn = (): void => {
  reject();
  if (counts.ended < 3) setImmediate(rejectInEachTurn);
};
if (app === "listens") {
  process.on("unhandledRejection", (reason) => (reason === own ? counts.unheard-- : counts.foreign++));
  if ("Deno" in globalThis)
    addEventListener(
      "unhandledrejection",
      (event: Event) => Reflect.get(event, "reason") === own || counts.foreign++,
    );
  rejectInEachTurn();
}

const fail = (): never => {
  counts.failed += 1;
  throw new PermanentError("no");
};
const child = queue<number>("child").handle(fail);
const flow = queue<number>("flow").workflow(async (run) => {
  void (async () => await run.invoke("never awaited", child, 1))();
  const wrapped = (async () => {
    try {
      await run.step("mail", fail);
    } catch {
      await run.step("clean up", () => void (app === "crashes" && reject()));
      throw new Error("Wrapped, without a cause");
    }
  })();
  await run.sleep("first", "100ms");
  await run.sleep("second", "20ms");
  await wrapped.catch(() => {});
  await run.step("end", () => void counts.ended++);
});
const jobs = createJobs({ queues: [flow, child], broker: "memory:", log: () => {} });
for (const body of [1, 2, 3]) await jobs.enqueue(flow, body);
if (mode === "start") await jobs.start();
while (counts.ended < 3) await Promise.all([setTimeout(10), mode === "drain" && jobs.drain()]);
await jobs.close();
process.on("exit", () => console.log(JSON.stringify(counts)));
