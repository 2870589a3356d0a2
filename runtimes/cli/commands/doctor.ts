/**
 * `doctor`: checks a broker or a deployed Worker, and names each fix.
 *
 * @module
 */

import type { Finding } from "../../../src/diagnostics.ts";
import { FINDING_STATUSES, ok } from "../../../src/diagnostics.ts";
import { CHECK_NAMES, doctor } from "../../../src/doctor/doctor.ts";
import { describeBroker } from "../../brokers/spec.ts";
import { type Context, defineCommand, FAILED } from "../command.ts";
import { UsageError } from "../input/flags.ts";
import { announceBroker } from "../output/broker_notice.ts";
import { printable } from "../output/printable.ts";
import { table } from "../output/table.ts";
import { StoppedError } from "../process/stop_signal.ts";
import { QUEUE_FLAGS } from "../queue_command.ts";
import { assertThere, knownWorker, type QueueFlags, withBroker } from "../queues.ts";
import { type Diagnosis, remoteDoctor } from "../remote_doctor.ts";

/** The most Redis commands of a run, and of each queue's backlog. Those inside scripts count, as on Upstash. */
const MAX_REDIS_COMMANDS = { run: 3_000, queue: 12 };

export default defineCommand({
  name: "doctor",
  args: "",
  summary: "Check a broker or a deployed Worker, and name each fix",
  about: `Checks the broker's settings, and tries each feature that it offers: leases, dead letters, delays,
keys, order, unique jobs, rates, a sleeping workflow and a burst. Each check has a scratch queue, which is
deleted afterwards. Your own jobs are only counted. On Redis this takes up to ${MAX_REDIS_COMMANDS.run} billed commands, and
${MAX_REDIS_COMMANDS.queue} more for each of your queues.

With --url, the checks run inside the deployed Worker or server, which also checks its host. The token is
read from EDDY_HTTP_TOKEN, or else from EDDY_TOKEN.`,
  exits: {
    0: "no check failed",
    1: "a check failed, or there is a warning and --strict is set",
    "130, 143": "SIGINT or SIGTERM stopped the checks",
  },
  flags: {
    strict: { kind: "switch", help: "treat warnings as failures" },
    ...QUEUE_FLAGS,
  },
  inEveryPartition: () => true,
  async run(context, { flags, positionals }) {
    if (positionals.length > 0) throw new UsageError("Too many arguments: use --broker or --url");
    if (flags.url !== undefined && (flags.broker ?? flags.worker) !== undefined)
      throw new UsageError("Use --url without --broker and --worker: the deployed app has its own");
    const onProgress = (findings: readonly Finding[]): void => context.io.progress(progressOf(findings));
    const diagnosis = withCost(
      await (flags.url === undefined
        ? localDoctor(flags, context, onProgress)
        : remoteDoctor(flags.url, context, onProgress)),
    );
    const bad = flags.strict ? ["failed", "warning"] : ["failed"];
    const isOk = !diagnosis.findings.some(({ status }) => bad.includes(status));
    if (flags.json) context.io.out(JSON.stringify({ ok: isOk, ...diagnosis }));
    else for (const line of linesOf(diagnosis)) context.io.out(printable(line));
    return isOk ? 0 : FAILED;
  },
});

async function localDoctor(
  flags: QueueFlags & { readonly broker: string | undefined; readonly json: boolean },
  context: Context,
  onProgress: (findings: readonly Finding[]) => void,
): Promise<Diagnosis> {
  const { platform } = context;
  const definition = (await knownWorker(flags, context))?.definition;
  return await withBroker(context, flags.broker, async (broker, spec) => {
    try {
      assertThere(spec);
    } catch (error) {
      throw new UsageError(`${(error as Error).message}. To check a Worker, pass its address with --url`);
    }
    announceBroker(context, flags, spec);
    // Without this, a signal would end the process before the scratch queue is deleted.
    const stop = new AbortController();
    const forget = platform.onStop((signal) => stop.abort(new StoppedError(signal, "before the last check")));
    const report = await doctor({ broker, platform, definition, signal: stop.signal, onProgress }).finally(
      forget,
    );
    stop.signal.throwIfAborted();
    return { target: describeBroker(spec), ...report };
  });
}

function progressOf(findings: readonly Finding[]): string {
  const done = findings.filter(({ check }) => CHECK_NAMES.includes(check)).length;
  const next = CHECK_NAMES[done];
  return next === undefined ? "Checking backlogs" : `Checking ${next} (${done + 1} of ${CHECK_NAMES.length})`;
}

/** Adds what the run has cost on Redis, whose hosts bill commands. */
function withCost(diagnosis: Diagnosis): Diagnosis {
  const { broker, findings } = diagnosis;
  if (broker !== "redis" || findings.some(({ check }) => check === "connection")) return diagnosis;
  const queues = findings.filter(({ check, status }) => check === "backlog" && status !== "skipped").length;
  const commands = MAX_REDIS_COMMANDS.run + queues * MAX_REDIS_COMMANDS.queue;
  const cost = ok("cost", `The checks took up to ${commands} billed commands, counting those inside scripts`);
  return { ...diagnosis, findings: [...findings, cost] };
}

function linesOf({ target, broker, findings }: Diagnosis): string[] {
  const rows = findings.flatMap(({ status, check, message, fix }) => [
    [status, check, message],
    ...(fix === undefined ? [] : [["", "", `Fix: ${fix}`]]),
  ]);
  const totals = FINDING_STATUSES.map(
    (status) => `${status}: ${findings.filter((one) => one.status === status).length}`,
  );
  const title = `Checked ${target}${broker === null ? "" : ` (${broker})`}`;
  return [title, ...table(["", "", ""], rows), "", totals.join(", ")];
}
