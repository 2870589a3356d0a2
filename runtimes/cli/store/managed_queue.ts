/**
 * The calls of the HTTP API with which commands manage one queue. Ids are those that users write.
 *
 * @module
 */

import type { ClearedState, JobState, KeyLimit, LimitedKey, PeekOptions } from "../../../src/broker.ts";
import { type JobEnd, ResultTimeoutError, UnknownJobError } from "../../../src/errors.ts";
import type { SchedulePage } from "../../../src/http/monitoring/schedule_pages.ts";
import { GROUPS_PER_PAGE, type GroupDetails } from "../../../src/job/groups/lookup.ts";
import type { BulkPage } from "../../../src/job/list/types.ts";
import type { PausedKey } from "../../../src/job/paused_keys/changes.ts";
import type { Signalled } from "../../../src/job/waits/signal.ts";
import type { QueueCounts } from "../../../src/producer/queue_control.ts";
import type { Redriven } from "../../../src/producer/redrive.ts";
import type { ListedJob } from "../../../src/producer/shown_job.ts";
import type { JobDetails } from "../../../src/producer/single_jobs.ts";
import type { ScheduleDetails } from "../../../src/schedules/details.ts";
import { idToSegment } from "../../../src/util/id_paths.ts";
import type { SavedJournal } from "../../../src/workflow/check.ts";
import type { ChangedJob } from "../../../src/workflow/control.ts";
import type { RunStatus } from "../../../src/workflow/journal/details.ts";
import type { SendOptions, SendResult } from "../../../src/workflow/send_message.ts";
import type { ApiError, CallApi } from "./api.ts";

/** A job as JSON. It has a body only if that was asked for. */
type Shown<Job> = Omit<Job, "body"> & { readonly body?: string; readonly bodyBase64?: string };
export type ListEntry = Shown<ListedJob>;

export type ScheduleAction = "pause" | "resume" | "trigger" | "remove";

/** The most jobs or schedules that the HTTP API lists at once. */
export const MAX_LISTED = 1_000;

/** How long one request waits for a result, in milliseconds. */
const RESULT_MS = 20_000;

/** Each id costs a Worker one or two of its 50 requests. */
const IDS_PER_REDRIVE = 20;

/** Methods return undefined or false for a job, group or schedule that does not exist. */
export class ManagedQueue {
  readonly name: string;
  readonly #call: CallApi;

  constructor(call: CallApi, name: string) {
    this.#call = call;
    this.name = name;
  }

  counts(): Promise<QueueCounts> {
    return this.#field("counts", "counts");
  }

  peek(state: JobState, limit: number, options: PeekOptions): Promise<readonly ListEntry[]> {
    const { withBodies = false, search, newestFirst } = options;
    const query = new URLSearchParams({ limit: String(limit), bodies: String(withBodies) });
    if (search) query.set("search", search);
    if (newestFirst) query.set("newest", "true");
    return this.#field(`${state}?${query}`, "jobs");
  }

  async job(id: string, withBody: boolean): Promise<Shown<JobDetails> | undefined> {
    const found = await this.jobOrEnd(id, withBody);
    return "state" in found ? found : undefined;
  }

  /** Returns the end of a job that is gone, if that is on record. */
  jobOrEnd(id: string, withBody: boolean): Promise<Shown<JobDetails> | { readonly end?: JobEnd }> {
    const path = `jobs/${idToSegment(id)}?bodies=${withBody}&calls=true`;
    return this.#ask<Shown<JobDetails>>(path, "state").catch(replyOn("unknown-job", {}));
  }

  journal(id: string): Promise<SavedJournal | undefined> {
    return this.#ask<SavedJournal>(jobPath(id, "journal"), "entries").catch(on("unknown-job", undefined));
  }

  /** Waits for the job's end, and returns its result as JSON can hold it. Throws if there is none. */
  async result(id: string, timeoutMs: number): Promise<unknown> {
    for (let leftMs = timeoutMs; ; leftMs -= RESULT_MS) {
      try {
        return await this.#field(jobPath(id, `result?timeoutMs=${Math.min(leftMs, RESULT_MS)}`), "result");
      } catch (error) {
        const { code, cause } = error as ApiError;
        if (code === "unknown-job") throw new UnknownJobError(this.name, id);
        if (code !== "result-timeout") throw error;
        if (leftMs <= RESULT_MS) throw new ResultTimeoutError(id, timeoutMs, { cause });
      }
    }
  }

  change(id: string, action: "cancel" | "run-now"): Promise<ChangedJob> {
    return this.#ask<ChangedJob>(jobPath(id, action), "was", {})
      .catch(replyOn<ChangedJob>("job-done", { was: "done" }))
      .catch(on("unknown-job", { was: undefined }));
  }

  /** Returns the status that the run had. Throws if there is no such run. */
  control(id: string, action: "pause" | "resume" | "restart", from?: string): Promise<RunStatus> {
    return this.#field(jobPath(id, action), "was", { from });
  }

  delete(id: string): Promise<boolean> {
    return this.#field<boolean>(jobPath(id, "delete"), "deleted", {}).catch(on("unknown-job", false));
  }

  /** Throws if there is no such job. */
  signal(id: string, name: string, value: unknown): Promise<Signalled> {
    return this.#field(jobPath(id, `signals/${idToSegment(name)}`), "outcome", value);
  }

  /** Throws if there is no such run, unless `start` or `keep` is set. */
  send(id: string, name: string, value: unknown, options: SendOptions): Promise<SendResult> {
    return this.#field(jobPath(id, `messages/${idToSegment(name)}`), "outcome", { ...options, value });
  }

  redriveOldest(limit: number): Promise<Omit<Redriven, "absent">> {
    return this.#ask<Redriven>("redrive", "redriven", { limit });
  }

  async redrive(given: readonly string[]): Promise<Redriven> {
    const all: Redriven = { redriven: 0, absent: [] };
    for (const left = [...new Set(given)]; left.length > 0;) {
      const ids = left.splice(0, IDS_PER_REDRIVE);
      const none: Redriven = { redriven: 0, absent: ids };
      const { redriven, absent, refused } = await this.#ask<Redriven>("redrive", "redriven", { ids })
        .catch(replyOn("no-dead-letter", none))
        .catch(replyOn("run-refused", none));
      if (refused) all.refused = [...(all.refused ?? []), ...refused];
      all.redriven += redriven;
      all.absent.push(...absent);
    }
    return all;
  }

  retryPage(key: string | undefined, cursor: string | undefined): Promise<BulkPage> {
    return this.#ask<BulkPage>("retry-now", "changed", { key, cursor });
  }

  clear(states: readonly ClearedState[]): Promise<number> {
    return this.#field("clear", "cleared", { states });
  }

  /** Pauses a key, or without one the whole queue. */
  async pause(key: string | undefined, forMs: number | undefined): Promise<void> {
    await this.#field("pause", "paused", { key, forMs });
  }

  /** Resumes a key, or without one the whole queue. */
  async resume(key: string | undefined): Promise<void> {
    await this.#field("resume", "paused", { key });
  }

  /** Returns the keys that are paused, and those that have a limit of their own. */
  keys(): Promise<{ readonly keys: readonly PausedKey[]; readonly limits: readonly LimitedKey[] }> {
    return this.#ask("paused-keys", "keys");
  }

  async limitKey(key: string, limit: KeyLimit): Promise<void> {
    await this.#field("limit-key", "key", { key, ...limit });
  }

  async groups(): Promise<readonly GroupDetails[]> {
    const all: GroupDetails[] = [];
    for (;;) {
      const last = all.at(-1);
      const query = new URLSearchParams({
        limit: String(GROUPS_PER_PAGE.most),
        ...(last && { after: last.id }),
      });
      const page = await this.#field<GroupDetails[]>(`groups?${query}`, "groups");
      all.push(...page);
      if (page.length < GROUPS_PER_PAGE.most) return all;
    }
  }

  group(id: string): Promise<GroupDetails | undefined> {
    return this.#ask<GroupDetails>(`groups/${idToSegment(id)}`, "id").catch(on("unknown-group", undefined));
  }

  cancelGroup(id: string): Promise<boolean> {
    const path = `groups/${idToSegment(id)}/cancel`;
    return this.#field(path, "id", {}).then(() => true, on("unknown-group", false));
  }

  schedules(): Promise<readonly ScheduleDetails[]> {
    return this.#field("schedules", "schedules");
  }

  async schedulesWithBodies(): Promise<readonly Shown<ScheduleDetails>[]> {
    const all: Shown<ScheduleDetails>[] = [];
    let cursor: string | undefined;
    do {
      const query = new URLSearchParams({
        bodies: "true",
        limit: String(MAX_LISTED),
        ...(cursor && { cursor }),
      });
      const page = await this.#ask<SchedulePage>(`schedules?${query}`, "schedules");
      all.push(...page.schedules);
      cursor = page.cursor;
    } while (cursor !== undefined);
    return all;
  }

  /** Returns the new job's id for `trigger`. */
  changeSchedule(action: ScheduleAction, name: string): Promise<string | boolean> {
    const path = `schedules/${idToSegment(name)}/${action}`;
    return this.#ask<{ schedule: string; id?: string }>(path, "schedule", {}).then(
      ({ id }) => id ?? true,
      on("unknown-schedule", false),
    );
  }

  #ask<Reply>(path: string, expects: keyof Reply & string, body?: unknown): Promise<Reply> {
    return this.#call<Reply>(`/queues/${this.name}/${path}`, { expects, body });
  }

  /** Returns one field of the response. */
  async #field<T>(path: string, expects: string, body?: unknown): Promise<T> {
    return (await this.#ask<Record<string, T>>(path, expects, body))[expects] as T;
  }
}

function jobPath(id: string, verb: string): string {
  return `jobs/${idToSegment(id)}/${verb}`;
}

/** Like {@linkcode on}, and adds the fields of the refusal to the value. */
function replyOn<T extends object>(code: string, value: T): (error: unknown) => T {
  return (error) => ({ ...on(code, value)(error), ...(error as ApiError).reply });
}

/** Returns an error handler that turns the error with this code into a value. */
function on<const T>(code: string, value: T): (error: unknown) => T {
  return (error) => {
    if ((error as ApiError).code === code) return value;
    throw error;
  };
}
