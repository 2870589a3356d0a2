/**
 * One run of a workflow: why it stands still, and its journal.
 *
 * @module
 */

import type { JSX } from "preact";
import { useCallback } from "preact/hooks";
import { describeNotUndone } from "../../../../define/failed_job.ts";
import { withoutIndex } from "../../../../job/list/types.ts";
import type { JobWait } from "../../../../job/waits/details.ts";
import { causeIn, withCause } from "../../../../root_cause.ts";
import type { RunDetails } from "../../../../workflow/journal/details.ts";
import { call, type Job, ownQuery, queuePath, usePolled } from "../api.ts";
import { firstLine, visible, withoutName } from "../format.ts";
import { failingCall, rowsOf } from "../journal_rows.ts";
import { Body } from "../parts/body.tsx";
import { Facts, Progress, Values } from "../parts/facts.tsx";
import { JobGroups } from "../parts/groups.tsx";
import { JournalView } from "../parts/journal.tsx";
import { Hidden, Stack } from "../parts/text.tsx";
import { WaitList } from "../parts/waits.tsx";
import { queryOf } from "../route.ts";
import { WAIT_REASONS } from "../wait_reasons.ts";

const LARGE_POLL_MS = 15_000;

/**
 * Returns a run with its calls. A large journal has its own request, which is sent after each change, and
 * rarely while the run is running.
 */
function useWhole(job: Job, run: RunDetails): RunDetails {
  const { queue, id, waitingFor } = job;
  const read = useCallback(
    (path: string, signal: AbortSignal) => call<Job>("GET", path, undefined, signal),
    [run.status, JSON.stringify(waitingFor)],
  );
  const query = queryOf({ calls: true, ...ownQuery(job) });
  const path = run.calls ? undefined : queuePath(queue, "jobs", id) + query;
  const { data, error } = usePolled(path, run.status === "running" ? LARGE_POLL_MS : Infinity, read);
  return run.calls
    ? run
    : { ...data?.run, ...run, reason: run.reason ?? data?.run?.reason ?? error?.message };
}

/** Returns the waits for signals and messages. The others have no button, and the journal shows them. */
function signalWaitsOf({ waitingFor = [] }: Job, { status, calls = [] }: RunDetails): JobWait[] {
  if (status !== "paused") return waitingFor.filter(({ kind }) => kind === "signal");
  // A paused run stores no waits, but still accepts signals and messages. Its open calls name them.
  return calls
    .filter(({ kind, state }) => state === "open" && (kind === "signal" || kind === "message"))
    .map(({ name, kind }) => ({
      kind: "signal",
      name: calls.some((call) => call.name === withoutIndex(name)) ? withoutIndex(name) : name,
      ...(kind === "message" && { isMessage: true }),
    }));
}

export function RunView({ job, run: brief }: { readonly job: Job; readonly run: RunDetails }): JSX.Element {
  const run = useWhole(job, brief);
  const { status, reason } = run;
  const { failure, result, resultLost, progress } = job;
  const failing = failingCall(run, failure?.step);
  const step = failing?.name ?? failure?.step;
  const message = failing?.error ? withCause(failing.error.message, failing.error, 1_000) : failure?.message;
  const rows = rowsOf(run, job.doneAt ?? job.diedAt ?? Date.now());
  const signals = signalWaitsOf(job, run);
  const isRead = (name: string) =>
    run.calls?.some((call) => call.kind === "signal" && call.name === name && call.state === "done");
  const unread = Object.entries(job.signals ?? {}).filter(([name]) => !isRead(name));
  return (
    <div class="run">
      <Facts {...job} />
      {(message ?? reason) !== undefined && (
        <section class={`cause ${status}`}>
          {message !== undefined && (
            <h2>
              {status === "retrying" ? "Retrying" : step === undefined ? "Failed" : "Failed in"}
              {step !== undefined && ` “${firstLine(step)}”`}:{" "}
              <span>{firstLine(withoutName(causeIn(message)))}</span>
            </h2>
          )}
          {reason !== undefined && (
            <p>
              {status === "failed" && "It cannot be resumed: "}
              {visible(reason)}
            </p>
          )}
          {failure && !failing && <Stack {...failure} />}
        </section>
      )}
      {job.waitReason && <p class="rest intro">{WAIT_REASONS[job.waitReason].text}.</p>}
      {run.pending && <p class="empty">A request to {run.pending} this run waits for a worker.</p>}
      {run.notUndone && (
        <section class="cause failed">
          <h2>Not undone</h2>
          {run.notUndone.map((call) => (
            <p>{visible(describeNotUndone(call))}</p>
          ))}
        </section>
      )}
      {signals.length > 0 && <WaitList job={job} waits={signals} isPaused={status === "paused"} />}
      {rows.length > 0 ? (
        <JournalView rows={rows} failing={failing?.name} />
      ) : (
        <p class="empty">No calls to show.</p>
      )}
      <aside>
        <JobGroups {...job} />
        <Body {...job} />
        {(result ?? resultLost) !== undefined && (
          <section>
            <h2>Result</h2>
            {resultLost ?? <Hidden label="Result" value={result} />}
          </section>
        )}
        {progress !== undefined && (
          <section>
            <h2>Progress</h2>
            <Progress value={progress} />
          </section>
        )}
        <Values title="Unread signals" values={unread} />
        <Values
          title="Unread messages"
          values={run.inbox?.map(({ name, value = null }) => [name, value]) ?? []}
        />
      </aside>
    </div>
  );
}
