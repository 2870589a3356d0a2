/**
 * `doctor`: checks a store or a deployed Worker, and names each fix.
 *
 * @module
 */

import { FINDING_STATUSES } from "../../../src/diagnostics.ts";
import { doctor } from "../../../src/producer/doctor/doctor.ts";
import { describeBroker } from "../../broker_spec.ts";
import { type Context, defineCommand, FAILED } from "../command.ts";
import { UsageError } from "../flags.ts";
import { printable } from "../printable.ts";
import { QUEUE_FLAGS } from "../queue_command.ts";
import { assertThere, knownWorker, type QueueFlags, withBroker } from "../queues.ts";
import { type Diagnosis, remoteDoctor } from "../remote_doctor.ts";
import { StoppedError } from "../stop_signal.ts";
import { table } from "../table.ts";

export default defineCommand({
  name: "doctor",
  args: "",
  summary: "Check a store or a deployed Worker, and name each fix",
  about: `Checks the store's settings, sends jobs through a scratch queue, and deletes that queue. Your own
jobs are only counted. With --url, the checks run inside the deployed Worker or server. Its token is read
from EDDY_HTTP_TOKEN, or else from EDDY_TOKEN.`,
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
    const diagnosis =
      flags.url === undefined ? await localDoctor(flags, context) : await remoteDoctor(flags.url, context);
    const bad = flags.strict ? ["failed", "warning"] : ["failed"];
    const ok = !diagnosis.findings.some(({ status }) => bad.includes(status));
    if (flags.json) context.io.out(JSON.stringify({ ok, ...diagnosis }));
    else for (const line of linesOf(diagnosis)) context.io.out(printable(line));
    return ok ? 0 : FAILED;
  },
});

async function localDoctor(
  flags: QueueFlags & { readonly broker: string | undefined },
  context: Context,
): Promise<Diagnosis> {
  const { platform } = context;
  const known = await knownWorker(flags, context);
  const declared = known?.definition.queues.map(({ handler }) => handler.queue.name) ?? [];
  return await withBroker(context, flags.broker, async (broker, spec) => {
    try {
      assertThere(spec);
    } catch (error) {
      throw new UsageError(`${(error as Error).message}. To check a Worker, pass its address with --url`);
    }
    // Without this, a signal would end the process before the scratch queue is deleted.
    const stop = new AbortController();
    const forget = platform.onStop((signal) => stop.abort(new StoppedError(signal, "before the last check")));
    const report = await doctor({ broker, platform, declared, signal: stop.signal }).finally(forget);
    stop.signal.throwIfAborted();
    return { target: describeBroker(spec), ...report };
  });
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
