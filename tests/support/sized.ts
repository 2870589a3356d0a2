/** Returns `long` in `npm run test:release`, which sets `TEST_RELEASE=1`, and `short` in all other runs. */
export function sized<const Short, const Long>(short: Short, long: Long): Short | Long {
  return process.env.TEST_RELEASE === "1" ? long : short;
}
