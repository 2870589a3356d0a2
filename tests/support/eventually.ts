const PATIENCE_MS = 30_000;

/**
 * Returns the first value of `read` that is wanted. Fails and shows the last one if 30 seconds have changed
 * nothing. A busy machine may take longer than that for the whole.
 */
export async function eventually<T>(read: () => T | Promise<T>, isWanted: (value: T) => boolean): Promise<T> {
  let earlier: T | undefined;
  let deadline: number | undefined;
  for (;;) {
    const value = await read();
    if (isWanted(value)) return value;
    if (deadline === undefined || performance.now() > deadline) {
      if (deadline !== undefined && JSON.stringify(value) === JSON.stringify(earlier))
        throw new Error(`Gave up waiting, at ${JSON.stringify(value)}`);
      earlier = value;
      deadline = performance.now() + PATIENCE_MS;
    }
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
}
