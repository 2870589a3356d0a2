/**
 * Reads a server's CPU time from `/proc`, so it needs Linux.
 *
 * @module
 */
import { readdirSync, readFileSync } from "node:fs";

/** Returns the milliseconds so far of each thread of a process and of its children. */
function threadTimes(pid: string): [thread: string, ms: number][] {
  return readdirSync(`/proc/${pid}/task`).flatMap((thread) => {
    const read = (file: string): string => readFileSync(`/proc/${pid}/task/${thread}/${file}`, "utf8");
    const children = read("children").split(" ").filter(Boolean);
    return [[thread, Number.parseInt(read("schedstat"), 10) / 1e6], ...children.flatMap(threadTimes)];
  });
}

/** Returns the milliseconds of CPU time that a server uses during `work`. */
export async function serverCpuMs(pid: number, work: () => Promise<unknown>): Promise<number> {
  const before = new Map(threadTimes(String(pid)));
  await work();
  return threadTimes(String(pid)).reduce((sum, [thread, ms]) => sum + ms - (before.get(thread) ?? 0), 0);
}
