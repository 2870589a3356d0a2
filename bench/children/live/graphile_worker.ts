import { Logger, makeWorkerUtils } from "graphile-worker";
import type { App, AppOptions } from "./app.ts";

/** Only enqueues. */
export async function start({ url }: AppOptions): Promise<App> {
  const utils = await makeWorkerUtils({ connectionString: url, logger: new Logger(() => () => {}) });
  await utils.migrate();
  return { enqueue: (n) => utils.addJob("job", { n }) };
}
