/**
 * Runs the two halves of the cases: a release stores jobs, and today's code checks and runs them.
 *
 * @module
 */
import type { Capability } from "../../../src/mod.ts";
import { CaseQueue, SETTINGS, type Version } from "./case_queue.ts";
import { CASES } from "./cases.ts";
import { WORKFLOW_CASES } from "./workflow_cases.ts";

const ALL_CASES = { ...CASES, ...WORKFLOW_CASES };

/** The result of `store` for each case that applied. */
export type Stored = Record<string, unknown>;

export async function storeAll(release: Version, withWorkflows: boolean): Promise<Stored> {
  const { broker } = release;
  const methods = broker.queue("unused", SETTINGS);
  const has = (need: string) =>
    broker.capabilities.has(need as Capability) || typeof Reflect.get(methods, need) === "function";
  const stored: Stored = {};
  for (const [name, { needs = [], codec, store }] of Object.entries(withWorkflows ? ALL_CASES : CASES)) {
    if (needs.every(has)) stored[name] = (await store(new CaseQueue(release, name, codec))) ?? null;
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
