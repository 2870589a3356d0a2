/** Each queue of a worker holds this many parts of large journals at a time, or one journal. */
const MAX_PARTS = 10;

const held = new WeakMap<object, number>();

/** Reserves memory for a journal. Returns a function that frees it, or undefined if the run has to wait. */
export function reserveMemory(queue: object, parts: number): (() => void) | undefined {
  const others = held.get(queue) ?? 0;
  if (others > 0 && parts > 0 && others + parts > MAX_PARTS) return undefined;
  held.set(queue, others + parts);
  return () => held.set(queue, (held.get(queue) as number) - parts);
}
