/** Helpers for the doctor's tests. */
import { expect } from "bun:test";
import { put, take } from "../../adapters/conformance/steps.ts";
import { bunPlatform } from "../../runtimes/bun/mod.ts";
import type { Broker } from "../../src/broker.ts";
import { type Finding, scratchName } from "../../src/diagnostics.ts";
import { type DoctorOptions, doctor } from "../../src/producer/doctor/doctor.ts";
import { eddy } from "../cli/process.ts";

export const platform = bunPlatform();

/** Runs the doctor in this process. */
export async function examine(broker: Broker, options: Partial<DoctorOptions> = {}) {
  return (await doctor({ broker, platform, declared: [], ...options })).findings;
}

/** Runs the command. */
export async function runDoctor(args: readonly string[], env: Record<string, string> = {}) {
  const { code, out, err } = await eddy(["doctor", "--json", ...args], { env });
  expect(err).toBe("");
  return { code, out, findings: JSON.parse(out).findings as Finding[] };
}

/** Returns warnings and failures as lines: `failed eviction: MESSAGE. FIX`. */
export function problems(findings: readonly Finding[]) {
  return findings
    .filter(({ status }) => status === "failed" || status === "warning")
    .map(({ status, check, message, fix }) => `${status} ${check}: ${message}${fix ? `. ${fix}` : ""}`);
}

export function expectProblems(findings: readonly Finding[], ...patterns: RegExp[]) {
  expect(problems(findings)).toEqual(patterns.map((pattern) => expect.stringMatching(pattern)));
}

export function checksWith(status: Finding["status"], findings: readonly Finding[]) {
  return findings.filter((one) => one.status === status).map(({ check }) => check);
}

export async function queueWithJobs(broker: Broker, name: string) {
  const queue = broker.queue(name, { leaseMs: 60_000, requestTimeoutMs: 20_000, dedupeWindowMs: 60_000 });
  await queue.open();
  await put(queue, "a", "b");
  return queue;
}

/** Leaves a scratch queue with a ready and a held job, like a run that was killed an hour ago. */
export async function leaveScratchBehind(broker: Broker) {
  await take(await queueWithJobs(broker, scratchName(Date.now() - 3_600_000, 0.5)), 1);
}
