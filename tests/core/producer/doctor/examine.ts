/** Helpers for the doctor's tests. */
import { expect } from "bun:test";
import { put, take } from "../../../../adapters/conformance/steps.ts";
import { bunPlatform } from "../../../../runtimes/bun/mod.ts";
import type { Broker, BrokerQueue } from "../../../../src/broker.ts";
import { type Finding, scratchName } from "../../../../src/diagnostics.ts";
import { CHECK_NAMES, type DoctorOptions, doctor } from "../../../../src/doctor/doctor.ts";
import { sized } from "../../../support/sized.ts";
import { eddy } from "../../../surfaces/cli/process.ts";

/** It has no checks of a host, because `bun test` cannot contain rejections. `tests/hosts` runs those. */
export const platform = { ...bunPlatform(), inspect: undefined, emptyContext: undefined };

/** Runs the doctor in this process. */
export async function examine(broker: Broker, options: Partial<DoctorOptions> = {}) {
  return (await doctor({ broker, platform, ...options })).findings;
}

/** The checks that send jobs, and their clean-up. */
export const ALL_CHECKS = [...CHECK_NAMES, "clean-up"];

/** The checks to break off on a server. `command.test.ts` breaks off all checks on SQLite. */
export const SERVER_CHECKS: typeof CHECK_NAMES = sized(["delays", "rates", "workflows"], CHECK_NAMES);

/**
 * Breaks off each check after its first call, its second one, and so on: by turns with a stop and with a lost
 * reply. The broker must have the same content afterwards.
 */
export async function expectNoTraces(broker: Broker, content: () => unknown, checks = CHECK_NAMES) {
  const before = await content();
  const sound = broker.queue.bind(broker);
  // Without waits, delayed jobs are still delayed when their check ends.
  const hasty = { ...platform, setTimer: (_: number, fn: () => void) => platform.setTimer(0, fn) };
  for (const check of checks) {
    // All calls of the burst are alike.
    for (let last = 1, calls = 1; calls >= last && (check !== "burst" || last < 5); last += 1) {
      const stop = new AbortController();
      calls = 0;
      const ended = () => {
        if (++calls !== last) return;
        if (last % 2 === 0) stop.abort();
        else throw new Error("The reply was lost");
      };
      broker.queue = (name, settings) => afterEachCall(sound(name, settings), ended);
      const cursor = CHECK_NAMES.indexOf(check);
      await examine(broker, { cursor, maxMs: 0, signal: stop.signal, platform: hasty });
      expect(await content(), `${check}, after call ${last}`).toEqual(before);
      calls = calls >= last ? Infinity : 0;
    }
  }
  broker.queue = sound;
}

function afterEachCall(queue: BrokerQueue, ended: () => void) {
  const methods = ["open", "enqueue", "claim", "settle", "renew", "pause", "resume"] as const;
  const call = (method: (typeof methods)[number], args: unknown[]) =>
    Reflect.apply(queue[method]!, queue, args).finally(ended);
  const wrapped = methods.map((method) => [method, { value: (...args: unknown[]) => call(method, args) }]);
  return Object.create(queue, Object.fromEntries(wrapped)) as BrokerQueue;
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
