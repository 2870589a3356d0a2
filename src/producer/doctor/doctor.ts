/**
 * The doctor: checks a store's settings, sends jobs through a scratch queue, and looks for backlogs.
 *
 * @module
 */
import type { Broker, BrokerQueue, QueueSettings } from "../../broker.ts";
import {
  type Diagnostics,
  type Finding,
  isScratchName,
  isUsersQueue,
  ok,
  type ScratchName,
  scratchCreatedAt,
  scratchName,
  skipped,
  warning,
} from "../../diagnostics.ts";
import type { Platform } from "../../platform.ts";
import { checkBacklog } from "./backlog.ts";
import { CHECKS } from "./checks.ts";
import { failureOf, reasonOf } from "./failure.ts";

export interface DoctorOptions {
  readonly broker: Broker;
  readonly platform: Platform;
  /** The names of the worker's queues. Empty if no worker is known. */
  readonly declared: readonly string[];
  /** The `cursor` of the last report. Only the remaining queues are checked then. */
  readonly cursor?: number | undefined;
  /** Skips the remaining checks. The scratch queue is still deleted. */
  readonly signal?: AbortSignal | undefined;
}

export interface DoctorReport {
  /** The adapter's name. */
  readonly broker: string;
  readonly findings: readonly Finding[];
  /** Present if the platform's requests did not suffice for all queues. Pass it to the next run. */
  readonly cursor?: number | undefined;
}

const SETTINGS: QueueSettings = { leaseMs: 60_000, requestTimeoutMs: 10_000, dedupeWindowMs: 60_000 };

/** No run takes this long, in milliseconds. So an older scratch queue belongs to a run that was killed. */
const LEFT_BEHIND_MS = 600_000;

/** The most requests that the check of one backlog needs. */
const BACKLOG_REQUESTS = 6;

/** Runs all checks. A broker's errors become findings. */
export async function doctor(options: DoctorOptions): Promise<DoctorReport> {
  const { broker, platform, declared, cursor = 0, signal } = options;
  const lastRequest = broker.requests + platform.limits.requests;
  const { findings, queues } =
    options.cursor === undefined ? await checkStore(options) : { findings: [], queues: declared };
  for (const [at, name] of [...queues.entries()].slice(cursor)) {
    if (signal?.aborted) break;
    // A run that continues another checks at least one queue, so that its caller comes to an end.
    if (findings.length > 0 && broker.requests + BACKLOG_REQUESTS > lastRequest)
      return { broker: broker.name, findings, cursor: at };
    const queue = broker.queue(name, { ...SETTINGS, create: false });
    const isUnhandled = declared.length > 0 && !declared.includes(name);
    findings.push(await checkBacklog(queue, isUnhandled, platform.wallNow()));
  }
  return { broker: broker.name, findings };
}

/** Findings, and the queues whose backlogs are still to check. */
interface Progress {
  readonly findings: Finding[];
  readonly queues: readonly string[];
}

async function checkStore(options: DoctorOptions): Promise<Progress> {
  const { broker, platform, declared } = options;
  const diagnostics = broker.diagnostics?.(SETTINGS.requestTimeoutMs);
  const findings: Finding[] = [];
  try {
    findings.push(...((await diagnostics?.inspect?.()) ?? []));
  } catch (error) {
    const rest = [...Object.keys(CHECKS), "backlog"].map((check) => skipped(check, "Needs a connection"));
    return { findings: [failureOf("connection", error), ...rest], queues: [] };
  }
  const listed = await listQueues(options);
  if (diagnostics === undefined) {
    const why = `The ${broker.name} broker cannot delete a queue, so no scratch queue was created`;
    findings.push(...Object.keys(CHECKS).map((check) => skipped(check, why)));
  } else {
    // These go first, because they may take up the last queues that a plan allows.
    for (const name of listed.queues.filter(isScratchName)) {
      if (platform.wallNow() - scratchCreatedAt(name) > LEFT_BEHIND_MS)
        findings.push(await cleanUp(diagnostics, name));
    }
    const name = scratchName(platform.wallNow(), platform.random());
    findings.push(...(await runChecks(broker.queue(name, SETTINGS), diagnostics, options)));
    findings.push(await cleanUp(diagnostics, name));
  }
  const others = listed.queues.filter(isUsersQueue);
  return { findings: [...findings, ...listed.findings], queues: [...new Set([...declared, ...others])] };
}

async function listQueues({ broker, platform }: DoctorOptions): Promise<Progress> {
  const unlisted = (why: string): Progress => ({
    findings: [skipped("backlog", `Queues that the worker does not declare were not checked. ${why}`)],
    queues: [],
  });
  if (broker.queues === undefined) return unlisted(`The ${broker.name} broker cannot list queues`);
  if (Number.isFinite(platform.limits.requests)) return unlisted("Listing them may take too many requests");
  try {
    return { findings: [], queues: await broker.queues(SETTINGS.requestTimeoutMs) };
  } catch (error) {
    return unlisted(reasonOf(error));
  }
}

/** Runs the checks until one throws. The state of the queue is unknown after that. */
async function runChecks(
  queue: BrokerQueue,
  { fixes }: Diagnostics,
  { broker, platform, signal }: DoctorOptions,
): Promise<Finding[]> {
  const findings: Finding[] = [];
  let obstacle: string | undefined;
  for (const [name, check] of Object.entries(CHECKS)) {
    if (signal?.aborted) obstacle = "The run was stopped";
    try {
      if (findings.length === 0) await queue.open();
      findings.push(
        obstacle ? skipped(name, obstacle) : await check(name, { broker, queue, platform, fixes }),
      );
    } catch (error) {
      findings.push(failureOf(name, error));
      obstacle = `Not run, because ${name} failed`;
    }
  }
  return findings;
}

async function cleanUp(diagnostics: Diagnostics, name: ScratchName): Promise<Finding> {
  try {
    await diagnostics.deleteScratch(name);
    return ok("clean-up", `The scratch queue ${name} is gone`);
  } catch (error) {
    const message = `The scratch queue ${name} may still exist. ${reasonOf(error)}`;
    return warning("clean-up", message, "Delete it with the store's own tools");
  }
}
