/**
 * Finds out whether code that throws passes on the error of a step. Nothing here throws, whatever it is
 * given.
 *
 * @module
 */

const MAX_DEPTH = 5;

/** True if `thrown` is the error, has it as a cause or lists it. */
export function isCausedBy(thrown: unknown, error: unknown, depth = 0): boolean {
  if (thrown === error) return true;
  try {
    if (!(thrown instanceof Error) || depth > MAX_DEPTH) return false;
    const { cause, errors } = thrown as AggregateError;
    const causes: unknown[] = [cause, ...(Array.isArray(errors) ? errors : [])];
    return causes.some((one) => one !== undefined && isCausedBy(one, error, depth + 1));
  } catch {
    return false;
  }
}

/** True if the message of `thrown` adds words to that of the error. */
export function quotes(thrown: unknown, error: unknown): boolean {
  try {
    if (!(thrown instanceof Error && error instanceof Error) || error.message === "") return false;
    return thrown.message.includes(` ${error.message}`);
  } catch {
    return false;
  }
}

export function isTypeError(thrown: unknown): boolean {
  try {
    return thrown instanceof TypeError;
  } catch {
    return false;
  }
}
