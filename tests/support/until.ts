/**
 * Waits for a condition on the real clock.
 *
 * @module
 */

/** Only a test that fails waits this long, so it leaves room for a busy machine. */
const PATIENCE_MS = 90_000;

/** Returns the pause before the next poll. It grows from 10 to 50 ms, because polls cost processor time. */
export function pollPauseMs(waitedMs: number): number {
  return Math.min(50, Math.max(10, waitedMs / 20));
}

/** Resolves when `isMet` returns true. `what` describes the condition in the error. */
export async function until(what: string, isMet: () => boolean | Promise<boolean>): Promise<void> {
  const startedAt = performance.now();
  while (!(await isMet())) {
    const waitedMs = performance.now() - startedAt;
    if (waitedMs > PATIENCE_MS) throw new Error(`Timed out waiting until ${what}`);
    await Bun.sleep(pollPauseMs(waitedMs));
  }
}
