/**
 * Runs the two halves of the cases: a release stores jobs, and today's code checks and runs them.
 *
 * @module
 */
import type { Capability } from "../../../src/mod.ts";
import { CaseQueue, SETTINGS, type Version } from "./case_queue.ts";
import { CASES } from "./cases.ts";
import { CHAT_CASES } from "./chat_cases.ts";
import { RUN_CASES } from "./run_cases.ts";
import { WORKFLOW_CASES } from "./workflow_cases.ts";

const STEP_CASES = { ...CASES, ...WORKFLOW_CASES };
const ALL_CASES = { ...STEP_CASES, ...CHAT_CASES, ...RUN_CASES };

/** The result of `store` for each case that applied. */
export type Stored = Record<string, unknown>;

export async function storeAll(release: Version, withWorkflows: boolean): Promise<Stored> {
  const { broker } = release;
  const methods = broker.queue("unused", SETTINGS);
  const has = (need: string) =>
    broker.capabilities.has(need as Capability) || typeof Reflect.get(methods, need) === "function";
  // Runs and `eddy/ai` came in the same release.
  const cases = release.ai ? ALL_CASES : withWorkflows ? STEP_CASES : CASES;
  const stored: Stored = {};
  for (const [name, { needs = [], except, codec, store }] of Object.entries(cases)) {
    if (needs.every(has) && broker.name !== except)
      stored[name] = (await store(new CaseQueue(release, name, codec))) ?? null;
  }
  return JSON.parse(JSON.stringify(stored));
}

/** Checks all cases, so that one failure does not hide another. */
export async function checkAll(
  today: Version,
  stored: Stored,
): Promise<{ passed: number; failed: string[] }> {
  const failed: string[] = [];
  for (const [name, result] of Object.entries(stored)) {
    const { codec, check } = ALL_CASES[name]!;
    await check(new CaseQueue(today, name, codec), result).catch((error) => failed.push(`${name}: ${error}`));
  }
  return { passed: Object.keys(stored).length - failed.length, failed };
}
