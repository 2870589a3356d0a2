/** Returns `long` in `npm run test:release`, which sets `TEST_RELEASE=1`, and `short` in all other runs. */
export function sized<const Short, const Long>(short: Short, long: Long): Short | Long {
  return process.env.TEST_RELEASE === "1" ? long : short;
}

/** True if this process runs the case with that index. `runner/release.ts` slices the longest files. */
export function isInSlice(index: number): boolean {
  const [number = 1, count = 1] = (process.env.TEST_SLICE ?? "1/1").split("/").map(Number);
  return index % count === number - 1;
}
