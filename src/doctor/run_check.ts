/**
 * Runs one check in a scratch queue, and words its result.
 *
 * @module
 */
import {
  type Diagnostics,
  type Finding,
  failed,
  ok,
  type ScratchName,
  skipped,
  warning,
} from "../diagnostics.ts";
import { isEddyError } from "../errors.ts";
import { supports } from "../port/capabilities.ts";
import { ConformanceFailure } from "./cases/assert.ts";
import type { DoctorCheck } from "./checks.ts";
import { failedFinding, reasonOf } from "./failure.ts";
import { newScratch, SCRATCH_SETTINGS, type Scratch, type Surroundings } from "./scratch.ts";

/** The lengths of leases and delays, in milliseconds. If the broker is too slow for one, the next is tried. */
const SHORT_MS = [500, 2_000, 8_000];

const CACHE_FIX = "Connect to the broker's primary, with no cache or read replica in between";
const CONTRACT_FIX =
  "Connect to the broker without a proxy, and update Eddy. If that does not help, report it as a bug in Eddy";

export const DOCTOR_STOPPED = "The doctor was stopped";

interface Checked {
  readonly finding: Finding;
  /** True if a request failed. */
  readonly hasThrown?: boolean;
}

/** @param cleanUps receives the finding about each scratch queue. */
export async function runCheck(
  name: string,
  check: DoctorCheck,
  surroundings: Surroundings,
  cleanUps: Finding[],
): Promise<Checked> {
  const { broker, diagnostics } = surroundings;
  const { needs = [], method, ability } = check;
  const skip = (why: string): Checked => ({ finding: skipped(name, why) });
  const why = diagnostics.skips?.[name];
  if (why !== undefined) return skip(why);
  for (const shortMs of SHORT_MS) {
    const scratch = newScratch(surroundings, shortMs);
    const hasMethod = method === undefined || broker.queue(scratch.name, SCRATCH_SETTINGS)[method];
    if (!hasMethod || !needs.every((need) => supports(broker, need)))
      return skip(`The ${broker.name} broker cannot ${ability}`);
    try {
      const finding = (await check.run(scratch)) ?? ok(name, check.passed ?? "Passed");
      if (!scratch.wasLate()) return { finding };
    } catch (error) {
      return {
        finding: findingOf(error, name, check, scratch),
        hasThrown: !(error instanceof ConformanceFailure),
      };
    } finally {
      cleanUps.push(await cleanUp(diagnostics, scratch.name, [...scratch.ids]));
    }
  }
  return skip("The broker replied too slowly for this check to prove anything");
}

function findingOf(
  error: unknown,
  name: string,
  check: DoctorCheck,
  { signal, diagnostics }: Scratch,
): Finding {
  if (signal?.aborted) return skipped(name, DOCTOR_STOPPED);
  if (error instanceof ConformanceFailure) {
    const fix = check.findsCaches ? (diagnostics.fixes?.cache ?? CACHE_FIX) : CONTRACT_FIX;
    return failed(name, `${check.fault} (${error.message})`, fix);
  }
  if (!check.isOptional) return failedFinding(name, error);
  const code = isEddyError(error) && error.code;
  if (code === "not-supported") return skipped(name, reasonOf(error));
  if (code === "broker-refused" || diagnostics.isOverLimit?.(error))
    return warning(name, `The broker refused to ${check.ability}. ${reasonOf(error)}`);
  return failed(name, `The broker failed to ${check.ability}. ${reasonOf(error)}`, CONTRACT_FIX);
}

/** Deletes a scratch queue. */
export async function cleanUp(diagnostics: Diagnostics, name: ScratchName, ids?: string[]): Promise<Finding> {
  try {
    await diagnostics.deleteScratch(name, ids);
    return ok("clean-up", `The scratch queue ${name} is gone`);
  } catch (error) {
    const message = `The scratch queue ${name} may still exist. ${reasonOf(error)}`;
    return warning("clean-up", message, "Delete it with the broker's own tools");
  }
}
