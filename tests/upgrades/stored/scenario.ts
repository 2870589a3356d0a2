/**
 * Runs the two halves of the cases: a release stores jobs, and today's code checks and runs them.
 *
 * @module
 */
import type { Capability } from "../../../src/mod.ts";
import { CaseQueue, derivesKeys, SETTINGS, type Version } from "./case_queue.ts";
import { CASES } from "./cases.ts";
import { CASES_0_5 } from "./cases_0_5.ts";
import { CASES_0_6 } from "./cases_0_6.ts";
import { CASES_0_7 } from "./cases_0_7.ts";
import { CHAT_CASES, EDITED_CHAT } from "./chat_cases.ts";
import { JOB_STEP_CASES } from "./job_step_cases.ts";
import { RUN_CASES } from "./run_cases.ts";

const STEP_CASES = { ...CASES, ...JOB_STEP_CASES };
const FIRST_RUN_CASES = { ...STEP_CASES, ...CHAT_CASES, ...RUN_CASES };
const UP_TO_0_5 = { ...FIRST_RUN_CASES, ...CASES_0_5, "chat-edited": EDITED_CHAT };
const UP_TO_0_6 = { ...UP_TO_0_5, ...CASES_0_6 };
const ALL_CASES: typeof CASES = { ...UP_TO_0_6, ...CASES_0_7 };

/** The result of `store` for each case that applied. */
export type Stored = Record<string, unknown>;

export async function storeAll(
  release: Version,
  withWorkflows: boolean,
  leftOut: readonly string[] = [],
): Promise<Stored> {
  const { broker } = release;
  const methods = broker.queue("unused", SETTINGS);
  const has = (need: string) =>
    broker.capabilities.has(need as Capability) ||
    // A full broker has everything else that the cases need.
    (broker.capabilities.has("full") && need !== "fenced" && need !== "moveOut") ||
    typeof Reflect.get(methods, need) === "function";
  // Runs and `eddy/ai` came in the same release.
  const older = release.ai ? FIRST_RUN_CASES : withWorkflows ? STEP_CASES : CASES;
  const newest = broker.noteDrain ? ALL_CASES : UP_TO_0_6;
  const newer = "limitKey" in release.eddy.Producer.prototype ? newest : UP_TO_0_5;
  const cases: typeof CASES = derivesKeys(release) ? newer : older;
  const stored: Stored = {};
  for (const [name, { needs = [], except, codec, store }] of Object.entries(cases)) {
    if (needs.every(has) && broker.name !== except && !leftOut.includes(name))
      stored[name] =
        (await store(new CaseQueue({ ...release, lacksDurations: !withWorkflows }, name, codec))) ?? null;
  }
  return JSON.parse(JSON.stringify(stored));
}

/**
 * Checks all cases, so that one failure does not hide another.
 *
 * @param onResult gets what each check returns.
 */
export async function checkAll(
  today: Version,
  stored: Stored,
  onResult: (name: string, result: unknown) => void = () => {},
): Promise<{ passed: number; failed: string[] }> {
  const failed: string[] = [];
  for (const [name, result] of Object.entries(stored)) {
    const { codec, check } = ALL_CASES[name]!;
    await check(new CaseQueue(today, name, codec), result).then(
      (checked) => onResult(name, checked),
      (error) => failed.push(`${name}: ${error}`),
    );
  }
  return { passed: Object.keys(stored).length - failed.length, failed };
}
