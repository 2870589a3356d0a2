import { DBOS } from "@dbos-inc/dbos-sdk";
import { type App, type AppOptions, CHILDREN, PAGE, STEPS } from "./app.ts";

/** By default, a queue is polled once a second. This is the fastest that DBOS can be set to. */
const QUEUE_SETTINGS = { minPollingIntervalMs: 1 };

/** Unless the work is `queued`, workflows run in the calling process, which is DBOS' fastest form. */
export async function start({ url, work, sleeps, onDone }: AppOptions): Promise<App> {
  const child = DBOS.registerWorkflow((n: number) => DBOS.runStep(async () => n, { name: "one" }), {
    name: "child",
  });
  const workflow = DBOS.registerWorkflow(
    async (n: number) => {
      if (work === "children") for (let at = 0; at < CHILDREN; at += 1) await child(at);
      else if (work === "queued")
        for (let at = 0; at < CHILDREN; at += 1) {
          const handle = await DBOS.startWorkflow(child, { queueName: "children" })(at);
          await handle.getResult({ pollingIntervalMs: 1 });
        }
      else if (work === "sleeps")
        for (let at = 0; at < sleeps; at += 1) {
          await DBOS.runStep(async () => PAGE, { name: `page-${at}` });
          await DBOS.sleep(1);
        }
      else for (const name of STEPS) await DBOS.runStep(async () => n, { name });
      return n;
    },
    { name: "live" },
  );
  DBOS.setConfig({ name: "bench", systemDatabaseUrl: url, enableOTLP: false, logLevel: "error" });
  await DBOS.launch();
  if (work === "queued") await DBOS.registerQueue("children", QUEUE_SETTINGS);
  return {
    async enqueue(n) {
      const handle = await DBOS.startWorkflow(workflow)(n);
      void handle.getResult().then(onDone);
    },
    result: (n) => workflow(n),
  };
}
