import { IdTakenError } from "../../src/errors.ts";
import { until } from "./until.ts";

/** Enqueues each job once the dedupe window of its id's last holder has ended, whatever that holder's key. */
export async function enqueueWhenIdsAreFree(jobs, work, all) {
  let left = all;
  await until("the ids are free", async () => {
    try {
      const results = await jobs.enqueueMany(work, left);
      left = left.filter((_, at) => results[at].duplicate);
    } catch (error) {
      if (!(error instanceof IdTakenError)) throw error;
      left = left.filter(({ id }) => error.ids.includes(id));
    }
    return left.length === 0;
  });
}
