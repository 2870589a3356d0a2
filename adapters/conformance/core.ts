/**
 * The cases' door to the core: the cases that the doctor runs too, and the stored form of groups. `steps.ts`
 * and `assert.ts` pass on the doctor's helpers.
 *
 * @module
 */

export {
  comeBackWhole,
  DELAY,
  ORDERED_KEY,
  PAUSE,
  RATE,
  RENEWAL,
  REPEATED_ACK,
  REPEATED_CLAIM,
  REPEATED_ENQUEUE,
  RUNNING_PER_KEY,
  type SharedCase,
  UNIQUE_LATEST,
  UNIQUE_UNTIL_STARTED,
} from "../../src/doctor/cases/shared.ts";
export { withoutTakenId } from "../../src/job/enqueue/taken_ids.ts";
export { NO_MEMBERS, tiesOf, withHeader, writeMembership } from "../../src/job/groups/headers.ts";
export { ackOfMember } from "../../src/job/groups/nesting.ts";
export { toSavedFollowUp } from "../../src/job/saved.ts";
