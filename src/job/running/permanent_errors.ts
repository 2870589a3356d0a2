/**
 * Decides which errors of a handler are not worth another attempt.
 *
 * @module
 */
import { type ErrorCode, isEddyError, PermanentError } from "../../errors.ts";

/** Eddy refuses the same call in the same way each time. A retry would only repeat the work before it. */
const PERMANENT_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  "permanent",
  "not-supported",
  "invalid-body",
  "invalid-option",
  "too-large",
]);

/** True if a handler that threw this makes its job a dead letter at once. Never throws. */
export function isPermanent(thrown: unknown): boolean {
  try {
    // A subclass may have a code of its own.
    return thrown instanceof PermanentError || (isEddyError(thrown) && PERMANENT_CODES.has(thrown.code));
  } catch {
    // A revoked proxy cannot even be asked for its class.
    return false;
  }
}
