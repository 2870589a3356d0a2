/**
 * The workerd process that this process started, as the operating system sees it.
 *
 * @module
 */
import { existsSync, readdirSync, readFileSync } from "node:fs";

/** Returns the ids of those that are running or stopped. */
export function ownWorkerds(): number[] {
  if (existsSync("/proc/self")) return readdirSync("/proc").filter(isOwn).map(Number);
  // macOS has no /proc, and small Linux images have no pgrep.
  const { stdout } = Bun.spawnSync(["pgrep", "-P", String(process.pid), "-x", "workerd"]);
  return stdout.toString().split("\n").filter(Boolean).map(Number);
}

function isOwn(pid: string): boolean {
  if (!/^\d+$/.test(pid)) return false;
  try {
    const [, name, parent] =
      /^\d+ \((.*)\) [^Z] (\d+) /.exec(readFileSync(`/proc/${pid}/stat`, "utf8")) ?? [];
    return name === "workerd" && Number(parent) === process.pid;
  } catch {
    return false;
  }
}

/** Kills the one that this process started. Tests call `Workerd.kill`, which also keeps it down. */
export async function killWorkerd(): Promise<void> {
  const found = ownWorkerds();
  if (found.length !== 1) throw new Error(`Cannot kill workerd: there are ${found.length} of this process`);
  signal(found, "SIGKILL");
  while (ownWorkerds().some((pid) => found.includes(pid))) await Bun.sleep(5);
}

/** Stops it for a while. Resolves when it continues or has ended. */
export async function freezeWorkerd(forMs: number): Promise<void> {
  const found = ownWorkerds();
  signal(found, "SIGSTOP");
  await Bun.sleep(forMs);
  signal(found, "SIGCONT");
}

function signal(pids: readonly number[], name: NodeJS.Signals): void {
  for (const pid of pids) {
    try {
      process.kill(pid, name);
    } catch {
      // It has ended.
    }
  }
}
