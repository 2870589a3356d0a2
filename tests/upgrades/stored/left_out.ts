/**
 * Samples the cases with journals, which are the same on every broker. SQLite runs all of them.
 *
 * @module
 */
import { shareOf } from "../../support/share.ts";
import { JOB_STEP_CASES } from "./job_step_cases.ts";
import { releasesOf, type Store, sampleOf } from "./releases.ts";
import { RUN_CASES } from "./run_cases.ts";

const JOURNAL_CASES = Object.keys({ ...JOB_STEP_CASES, ...RUN_CASES });
const COMMITS = releasesOf("sqlite").map(([commit]) => commit);
/** The releases that have all of these cases, without the last one, which always runs whole. */
const EARLIER = COMMITS.slice(COMMITS.indexOf("87c04888"), -1);

/** Returns the cases that CI leaves to the store's other releases. RabbitMQ stores no journals. */
export function leftOutOf(store: Store, commit: string): string[] {
  if (store === "rabbitmq" || !EARLIER.includes(commit)) return [];
  const sharing = sampleOf(store).flatMap(([one]) => (EARLIER.includes(one) ? one : []));
  const own = shareOf(JOURNAL_CASES, sharing.indexOf(commit), sharing.length);
  return JOURNAL_CASES.filter((name) => !own.includes(name));
}
