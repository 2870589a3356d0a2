import { type Finding, failed } from "../diagnostics.ts";
import { isEddyError } from "../errors.ts";
import { BROKER_FIX } from "../worker/diagnosis/causes.ts";

/** Returns an error's text. Only Eddy's own messages are shown, because others may contain a secret. */
export function reasonOf(error: unknown): string {
  if (isEddyError(error)) return error.message;
  return `The broker threw an unexpected ${error instanceof Error ? error.name : typeof error}`;
}

/** Returns the finding for a check that threw. A refusal names its fix itself. */
export function failedFinding(check: string, error: unknown, fix: string = BROKER_FIX): Finding {
  if (isEddyError(error) && error.code !== "broker-failed") return failed(check, error.message);
  return failed(check, reasonOf(error), fix);
}
