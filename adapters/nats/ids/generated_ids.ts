/**
 * Recognizes the ids that Eddy makes. Their jobs usually have no record.
 *
 * @module
 */

const OCCURRENCE = /@\d{4}-\d\d-\d\dT[\d:.]+Z$/;

const GENERATED: readonly RegExp[] = [
  // A random id. The later jobs of a batch add their number.
  /^[\da-f]{8}-[\da-f]{4}-4[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}(\.\d+)?$/,
  // A job that a run has enqueued. A child adds marks for the keys above it.
  /^run-[a-z\d]{22}(\.[a-z\d]{11})*$/,
  // A job that the dashboard has enqueued again.
  /^again-\d+$/,
  // Another program's message without an id.
  /^seq:\d+$/,
  OCCURRENCE,
];

/** True for the id of a schedule's occurrence. */
export function isOccurrenceId(id: string): boolean {
  return OCCURRENCE.test(id);
}

/** True if Eddy may have made this id. A user's own random UUID looks the same. */
export function looksGenerated(id: string): boolean {
  return GENERATED.some((pattern) => pattern.test(id));
}
