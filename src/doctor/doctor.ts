/**
 * The doctor: checks a broker's settings, tries its features in scratch queues, and looks for backlogs.
 *
 * @module
 */
import {
  type Diagnostics,
  type Finding,
  isScratchName,
  isUsersQueue,
  ok,
  scratchCreatedAt,
  skipped,
} from "../diagnostics.ts";
import type { Platform } from "../platform.ts";
import type { DiagnosedApp } from "../worker/diagnosis/diagnose_queues.ts";
import { type Backlog, checkBacklogs, checkWorkerAlone, readBacklog } from "./backlog.ts";
import { DOCTOR_CHECKS } from "./checks.ts";
import { failedFinding, reasonOf } from "./failure.ts";
import { cleanUp, DOCTOR_STOPPED, runCheck } from "./run_check.ts";
import { SCRATCH_SETTINGS } from "./scratch.ts";
import { PROBE_REQUESTS } from "./stranded_schedules.ts";

export interface DoctorOptions extends DiagnosedApp {
  /** The `cursor` of the last report. Only the remaining checks run then. */
  readonly cursor?: number | undefined;
  /** After this many milliseconds, the report ends before the next check that sends jobs. Default never. */
  readonly maxMs?: number | undefined;
  /** Skips the remaining checks. The scratch queue is still deleted. */
  readonly signal?: AbortSignal | undefined;
  /** Called with the findings so far, before each check that sends jobs. */
  readonly onProgress?: ((findings: readonly Finding[]) => void) | undefined;
}

export interface DoctorReport {
  /** The adapter's name. */
  readonly broker: string;
  readonly findings: readonly Finding[];
  /** Present if the time or the platform's requests did not suffice for all checks. Pass it to the next run. */
  readonly cursor?: number | undefined;
}

/** A cursor counts these checks, and then the queues whose backlogs are checked. */
export const CHECK_NAMES: readonly string[] = Object.keys(DOCTOR_CHECKS);

/** No run takes this long, in milliseconds. So an older scratch queue belongs to a run that was killed. */
const LEFT_BEHIND_MS = 600_000;

/** The most requests of one check that sends jobs, with its further tries and with loading scripts. */
const CHECK_REQUESTS = 36;
/** The most requests that the check of one backlog needs. */
const BACKLOG_REQUESTS = 7;
/** With fewer requests left for the list of queues, the next run makes it. */
const LIST_REQUESTS = 30;
/** Checks leave this many requests for their clean-up, and for the app's own upkeep. */
const SPARE_REQUESTS = 8;

const CONNECTION_FIX =
  "Remove the cause that the error names. If it names none, check the broker's URL, and that the broker is running";

/** Runs all checks. A broker's errors become findings. */
export async function doctor(options: DoctorOptions): Promise<DoctorReport> {
  const { broker, platform, definition, cursor = 0, maxMs = Infinity, signal, onProgress } = options;
  const lastRequest = broker.requests + platform.limits.requests - SPARE_REQUESTS;
  const endsAt = platform.now() + maxMs;
  const diagnostics = broker.diagnostics?.(SCRATCH_SETTINGS.requestTimeoutMs);
  const findings: Finding[] = [];
  const cleanUps: Finding[] = [];
  const report = (cursor?: number): DoctorReport => ({ broker: broker.name, findings, cursor });
  let listed: Listed | undefined;

  if (options.cursor === undefined) {
    try {
      findings.push(...((await diagnostics?.inspect?.()) ?? []));
    } catch (error) {
      const rest = [...CHECK_NAMES, "backlog"].map((check) => skipped(check, "Needs a connection"));
      findings.push(
        failedFinding("connection", error, CONNECTION_FIX),
        ...rest,
        ...checkWorkerAlone(options),
      );
      return report();
    }
    // These go first, because they may take up the last queues that a plan allows. Deleting them takes an
    // unknown number of requests.
    if (diagnostics && lastRequest === Infinity) {
      listed = await listQueues(options, Infinity);
      findings.push(...(await deleteLeftBehind(listed.queues, diagnostics, platform)));
    }
  }

  let at = cursor;
  let obstacle: string | undefined;
  for (const [name, check] of Object.entries(DOCTOR_CHECKS).slice(cursor)) {
    if (signal?.aborted) obstacle = DOCTOR_STOPPED;
    if (obstacle !== undefined || diagnostics === undefined) {
      findings.push(skipped(name, obstacle ?? `The ${broker.name} broker cannot delete a scratch queue`));
    } else {
      // Each run makes at least one check, so that its caller comes to an end.
      if (at > cursor && (platform.now() >= endsAt || broker.requests + CHECK_REQUESTS > lastRequest)) break;
      onProgress?.(findings);
      const surroundings = { broker, platform, diagnostics, lastRequest, signal };
      const { finding, hasThrown } = await runCheck(name, check, surroundings, cleanUps);
      findings.push(finding);
      if (hasThrown && at === 0) obstacle = `Not run, because ${name} failed`;
    }
    at += 1;
  }
  findings.push(...sumOfCleanUps(cleanUps));
  const forList = lastRequest - broker.requests - 2 * BACKLOG_REQUESTS;
  if (at < CHECK_NAMES.length || (at > cursor && forList < LIST_REQUESTS)) return report(at);

  listed ??= await listQueues(options, Math.max(1, forList));
  if (cursor <= CHECK_NAMES.length) findings.push(...listed.findings);
  const declared = definition?.queues.map(({ handler }) => handler.queue.name) ?? [];
  const backlogs = new Map<string, Backlog>();
  const queues = [...new Set([...declared, ...listed.queues.filter(isUsersQueue)])];
  const read = async (name: string): Promise<void> => {
    const queue = broker.queue(name, { ...SCRATCH_SETTINGS, create: false });
    backlogs.set(name, await readBacklog(options, queue));
  };
  // The first queue records the last drain for all.
  const reported = at > CHECK_NAMES.length ? declared[0] : undefined;
  if (reported !== undefined) await read(reported);
  for (const name of queues.slice(at - CHECK_NAMES.length)) {
    // The probes for workers follow the last read. An undeclared queue may need one too.
    const probes = [...backlogs.values()].filter(({ reading }) => reading.unhandledSchedules).length;
    const needed = BACKLOG_REQUESTS + PROBE_REQUESTS * (probes + Number(!declared.includes(name)));
    if (signal?.aborted || (at > cursor && broker.requests + needed > lastRequest)) break;
    await read(name);
    at += 1;
  }
  findings.push(...(await checkBacklogs(options, backlogs, reported, backlogs.size < queues.length)));
  return report(at < CHECK_NAMES.length + queues.length && !signal?.aborted ? at : undefined);
}

/** Returns the warnings among these findings, or else one finding for all. */
export function sumOfCleanUps(cleanUps: readonly Finding[]): Finding[] {
  const warnings = cleanUps.filter(({ status }) => status !== "ok");
  return warnings.length > 0 || cleanUps.length === 0
    ? warnings
    : [ok("clean-up", "The scratch queues are gone")];
}

async function deleteLeftBehind(
  queues: readonly string[],
  diagnostics: Diagnostics,
  platform: Platform,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  for (const name of queues.filter(isScratchName)) {
    if (platform.wallNow() - scratchCreatedAt(name) > LEFT_BEHIND_MS)
      findings.push(await cleanUp(diagnostics, name));
  }
  return findings;
}

/** The broker's queues, or a finding that says why they are unknown. */
interface Listed {
  readonly findings: readonly Finding[];
  readonly queues: readonly string[];
}

async function listQueues({ broker }: DoctorOptions, maxRequests: number): Promise<Listed> {
  const unlisted = (why: string): Listed => ({
    findings: [skipped("backlog", `Queues that the worker does not declare were not checked. ${why}`)],
    queues: [],
  });
  if (broker.queues === undefined) return unlisted(`The ${broker.name} broker cannot list queues`);
  try {
    return { findings: [], queues: await broker.queues(SCRATCH_SETTINGS.requestTimeoutMs, maxRequests) };
  } catch (error) {
    return unlisted(reasonOf(error));
  }
}
