/**
 * Follows a job for one response. The response ends with the job, or before its invocation reaches a limit. In
 * the second case, the browser connects again.
 *
 * @module
 */
import type { Broker, BrokerQueue, JobState, PeekedJob } from "../broker.ts";
import type { LogSink } from "../define/log.ts";
import { JobChanges } from "../enqueue/job_changes.ts";
import { newest } from "../enqueue/wait_for_end.ts";
import { describeThrown } from "../errors.ts";
import type { Platform } from "../platform.ts";
import { sleep } from "../util/async.ts";
import { waitingFor } from "../waits/details.ts";
import { JobEvents, lastEvent } from "./events.ts";
import { type Activity, leastPauseMs, pollInMs } from "./pace.ts";
import type { Grant } from "./token.ts";

/** How long the browser waits after a broken connection or a broker error, in milliseconds. */
const RETRY_MS = 2_000;
/** `Bun.serve` cuts a connection that is silent for ten seconds. */
const KEEP_ALIVE_MS = 5_000;
/** The time between two polls of a running job whose changes the broker reports, in milliseconds. */
const SAFETY_MS = 5_000;
/** How long after its token a job may appear, in milliseconds. Its enqueue may still be in flight. */
const APPEARS_WITHIN_MS = 5_000;
/** The share of each limit of the invocation that polls may use. The application may need the rest. */
const SHARE_OF_LIMITS = 0.7;
/** Workers cannot measure CPU time, so it is planned: per poll, and per character that a poll reads. */
const POLL_CPU_MS = 0.25;
const CHARACTER_CPU_MS = 0.00001;

export interface Following {
  readonly broker: Broker;
  readonly platform: Platform;
  readonly queue: BrokerQueue;
  readonly grant: Grant;
  readonly lastEventId: string;
  readonly log: LogSink | undefined;
  /** Ends the response. */
  readonly signal: AbortSignal;
}

/** Yields the text of the response. Never throws. */
export async function* follow(following: Following): AsyncGenerator<string, void> {
  yield `retry: ${RETRY_MS}\n\n`;
  const { log, platform, queue, grant, signal } = following;
  const reports = new JobChanges({
    platform,
    watch: async (listener) => await queue.watchJob?.(grant.id, listener),
    endsOnly: false,
    until: platform.now() + Math.min(grant.expiresAt - platform.wallNow(), platform.limits.wallMs),
    signal,
  });
  // A reader that hangs up leaves this generator suspended.
  signal.addEventListener("abort", () => reports.close());
  try {
    yield* poll(following, reports);
  } catch (error) {
    if (signal.aborted) return;
    const fields = { queue: queue.name, error: describeThrown(error) };
    log?.("warn", "Could not read a job for its stream. The browser connects again", fields);
  } finally {
    reports.close();
  }
}

async function* poll(
  { broker, platform, queue, grant, lastEventId, signal }: Following,
  reports: JobChanges,
): AsyncGenerator<string> {
  const { limits } = platform;
  const events = new JobEvents(lastEventId, platform.wallNow());
  const endsAt = Math.min(grant.expiresAt, platform.wallNow() + limits.wallMs * SHARE_OF_LIMITS);
  const mostRequests = broker.requests + limits.requests * SHARE_OF_LIMITS;
  let cpuLeftMs = limits.cpuMs * SHARE_OF_LIMITS;
  let sentAt = platform.now();
  let seen: PeekedJob | undefined;
  const find = async (states?: readonly JobState[]) => await queue.find?.(grant.id, states);
  await queue.open();
  // A reader that stops reading suspends this loop, perhaps until after the token has expired.
  while (!signal.aborted && platform.wallNow() < grant.expiresAt) {
    const mayAppear = !events.hasBegun && platform.wallNow() < grant.issuedAt + APPEARS_WITHIN_MS;
    // One poll can miss a job that a worker moves meanwhile.
    const job = (await newest(find, seen)) ?? (mayAppear ? undefined : await newest(find, seen));
    seen = job;
    const now = platform.wallNow();
    const changes = job === undefined ? "" : events.changes(job, now);
    const last = job === undefined && mayAppear ? undefined : lastEvent(job);
    if (last !== undefined) return yield changes + last;
    if (changes !== "") {
      yield changes;
      sentAt = platform.now();
    }

    const activity = activityOf(job);
    const pauseMs = pollInMs(activity, events.changedAt, now);
    cpuLeftMs -= POLL_CPU_MS + activity.size * CHARACTER_CPU_MS;
    if (cpuLeftMs <= 0 || broker.requests >= mostRequests || now + pauseMs >= endsAt)
      return yield `retry: ${pauseMs}\n\n`;
    // The saves of a running job are reported. Its next claim is not.
    const isSafetyNet = reports.areReported && activity.kind === "running";
    const polledAt = platform.now();
    for (
      let leftMs = isSafetyNet ? Math.min(SAFETY_MS, endsAt - now) : pauseMs;
      leftMs > 0 && !signal.aborted;
      leftMs -= KEEP_ALIVE_MS
    ) {
      const ms = Math.min(leftMs, KEEP_ALIVE_MS);
      if (platform.now() + ms - sentAt > KEEP_ALIVE_MS) {
        yield ":\n\n";
        sentAt = platform.now();
      }
      // A subscription is not worth its requests for a job that sleeps.
      if (activity.kind === "sleeping") await sleep(platform, ms, signal);
      else if (await reports.wait(ms)) break;
    }
    const restMs = polledAt + leastPauseMs(activity) - platform.now();
    if (restMs > 0) await sleep(platform, restMs, signal);
  }
}

function activityOf(job: PeekedJob | undefined): Activity {
  if (job === undefined) return { kind: "waiting", size: 0 };
  const size = job.body.length + (job.saved?.length ?? 0);
  if (job.state !== "delayed") return { kind: job.state === "held" ? "running" : "waiting", size };
  const mayWake = waitingFor(job)?.some(({ kind }) => kind === "signal" || kind === "child");
  return { kind: mayWake ? "waiting" : "sleeping", dueAt: job.dueAt, size };
}
