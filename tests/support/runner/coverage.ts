/**
 * Reports which lines the tests reach. Bun merges only the files of one `bun test`, so these run together.
 *
 * @module
 */
import { type Step, TEST_TIMEOUT_MS } from "./step.ts";

/** Prints Bun's table, and returns its exit code. */
export function reportCoverage(files: readonly Step[], jobs: number): Promise<number> {
  const flags = ["--coverage", "--only-failures", `--parallel=${jobs}`, `--timeout=${TEST_TIMEOUT_MS}`];
  const command = [process.execPath, "test", ...flags, ...files.map(({ name }) => `./${name}`)];
  return Bun.spawn(command, { stdio: ["ignore", "inherit", "inherit"] }).exited;
}
