import { Logger, makeWorkerUtils, run } from "graphile-worker";
import { type App, type AppOptions, CONCURRENCY } from "./app.ts";

export async function start({ url, onDone }: AppOptions): Promise<App> {
  const options = { connectionString: url, logger: new Logger(() => () => {}) };
  const utils = await makeWorkerUtils(options);
  await utils.migrate();
  if (onDone !== undefined) {
    const taskList = { job: () => {} };
    const worker = await run({ ...options, taskList, concurrency: CONCURRENCY, noHandleSignals: true });
    worker.events.on("job:complete", onDone);
  }
  return { enqueue: (n) => utils.addJob("job", { n }) };
}
