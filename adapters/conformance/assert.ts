/**
 * Assertions for the conformance cases. Those that the doctor needs too are in the core.
 *
 * @module
 */
import { that } from "../../src/doctor/cases/assert.ts";

export * from "../../src/doctor/cases/assert.ts";

/** Fails unless the promise rejects with an error of this name, whose message contains these words. */
export async function rejects(
  promise: Promise<unknown>,
  name: string,
  words: readonly string[],
  what: string,
): Promise<void> {
  let error: unknown;
  try {
    await promise;
  } catch (caught) {
    error = caught;
  }
  that(error instanceof Error, `${what}: it did not reject with an error`);
  that(error.name === name, `${what}: rejected with ${error.name} (${error.message}), expected ${name}`);
  for (const word of words) {
    that(error.message.includes(word), `${what}: its text lacks "${word}": ${error.message}`);
  }
}
