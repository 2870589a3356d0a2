/** The app of a cell. Also runs in workerd. */
import { queue } from "../../../src/mod.ts";
import { sleep, WRITES } from "./writes.ts";

export const NUMBERS = Array.from({ length: 9 }, (_, n) => n);
/** These jobs need the write. The others are healthy. */
export const WRITING = NUMBERS.filter((n) => n % 3 === 0);
export const MAX_ATTEMPTS = 5;
export const LEASE_MS = 4_000;

export const nothingSeen = () => ({ effects: [], followed: [], log: [] });

/** Returns options for `createJobs`, with the queues `NAME` and `NAME-next`. The app fills `seen`. */
export function cellApp({ write: writeName, name, options: more }, seen) {
  const write = WRITES[writeName];
  const next = queue(`${name}-next`).handle(({ body }) => void seen.followed.push(body.n), {
    lease: LEASE_MS,
  });
  const run = async (job) => {
    const effect = () => void seen.effects.push(job.body.n);
    if (!write.workflow) await sleep(3 * job.body.n);
    if (WRITING.includes(job.body.n)) return (write.handle ?? write.workflow)(job, { effect, next });
    return write.workflow ? job.step("only", effect) : effect();
  };
  const options = { concurrency: 2, lease: LEASE_MS, ...write.options, ...more };
  const work = write.workflow
    ? queue(name).workflow(run, options)
    : queue(name).handle(run, { maxAttempts: MAX_ATTEMPTS, ...options, backoff: { base: 300, max: 300 } });
  const log = (...line) =>
    void seen.log.push(JSON.stringify(line, (_, value) => (value instanceof Error ? value.message : value)));
  return { queues: [work, next], grace: 0, log };
}
