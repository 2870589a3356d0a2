/**
 * Calls the HTTP API, and polls it.
 *
 * @module
 */

import { useEffect, useState } from "preact/hooks";
import type { QueueRules, QueueSizes } from "../../../broker.ts";
import type { JobEnd } from "../../../errors.ts";
import type { ListedJob } from "../../../producer/shown_job.ts";
import type { JobDetails } from "../../../producer/single_jobs.ts";
import { idToSegment } from "../../../util/id_paths.ts";
import type { QueueCondition } from "../../../worker/diagnosis/diagnose_queues.ts";
import type { DrainReport } from "../../../worker/drain/drain.ts";
import type { PastDrain } from "../../../worker/drain/past_drains.ts";
import type { QueueStats } from "../../../worker/events.ts";
import type { QueueActivity } from "../../../worker/history/activity.ts";
import { afterPause } from "./attention.ts";

/** One queue of `GET /v1/queues`. */
export interface Queue extends QueueCondition {
  readonly queue: string;
  readonly declared?: false;
  readonly served?: false;
  readonly error?: string;
  readonly sizes: (QueueSizes & { readonly oldestAt?: number }) | null;
  readonly stats: QueueStats | null;
  readonly activity?: QueueActivity;
}

/** The minutes of one queue in {@linkcode History}. */
export interface QueueHistory {
  readonly queue: string;
  readonly done: readonly number[];
  readonly retried: readonly number[];
  readonly dead: readonly number[];
  readonly lost: readonly number[];
  readonly failedSteps?: readonly number[];
  readonly waitMs: readonly (number | null)[];
  readonly runMs: readonly (number | null)[];
  readonly claims: readonly number[];
  readonly claimed: readonly number[];
  readonly renewals: readonly number[];
  readonly running: readonly (number | null)[];
  readonly held: readonly (number | null)[];
  readonly ready: readonly (number | null)[];
  readonly delayed: readonly (number | null)[];
  readonly deadLetters: readonly (number | null)[];
}

/** `GET /v1/history`: the last minutes, in columns. */
export interface History {
  readonly from: number;
  readonly stepMs: number;
  readonly requests: readonly number[];
  readonly queues: readonly QueueHistory[];
  readonly drains: readonly PastDrain[];
  /** The broker's name, if it keeps no history. */
  readonly notKeptBy?: string | undefined;
}

/** One job or run. Callers who may only read get no notes. */
export interface Job extends Omit<JobDetails, "body" | "notes">, Partial<Pick<JobDetails, "notes">> {
  /** Names a run until it is restarted. Its `ref` changes whenever it moves. */
  readonly runRef?: string | undefined;
  /** Set if the ref in the request names nothing, so that this is the id's newest job. */
  readonly isRefStale?: true;
  readonly waitReason?: WaitReason;
}

/** A job with `?bodies=true`. */
export type JobWithBody = Job & { readonly body?: string; readonly bodyBase64?: string };

/** Why a job that is due does not start. */
export type WaitReason = "queuePaused" | "keyPaused" | "limit" | "keyLimit" | "worker";

/** The most jobs that the API lists at once. */
export const MAX_LISTED = 1_000;

/** `GET /v1/queues/{queue}/{state}`. */
export interface JobListing {
  readonly jobs: readonly ListedJob[];
  /** Set if only the errors of the first 10,000 jobs were searched. */
  readonly isPartial?: true | undefined;
  /** Set if a page was asked for, and more follow. */
  readonly cursor?: string | undefined;
}

/** `GET /v1/partitions`. Below a partition's path, it has only that name. */
export interface PartitionNames {
  readonly partitions: readonly [string, ...string[]];
}

export type { DrainReport, QueueRules };

/** A request that was refused or got no response. */
export class ApiError extends Error {
  /** The HTTP status. 0 if there was no response. */
  readonly status: number;
  readonly code: string;
  /** True if the request had a token. */
  readonly hadToken: boolean;
  /** The fields of the response. */
  readonly reply: object;

  constructor(status: number, code: string, message: string, hadToken = false, reply: object = {}) {
    super(message);
    this.reply = reply;
    this.hadToken = hadToken;
    this.status = status;
    this.code = code;
  }
}

/** Returns the app's partitions if it refused a request that named none. */
export function partitionsOf(error: ApiError | undefined): readonly string[] | undefined {
  return error?.code === "partition-required" ? (error.reply as PartitionNames).partitions : undefined;
}

/** Returns the end of a job whose lookup was refused, if that is on record. */
export function recordedEndIn(error: ApiError | undefined): JobEnd | undefined {
  return error?.code === "unknown-job" ? (error.reply as { readonly end?: JobEnd }).end : undefined;
}

const TOKEN = "eddy-token";

export function setToken(token: string | undefined): void {
  if (token === undefined) sessionStorage.removeItem(TOKEN);
  else sessionStorage.setItem(TOKEN, token);
  void refresh();
}

export function hasToken(): boolean {
  return sessionStorage.getItem(TOKEN) !== null;
}

/** Returns the URL of a path of the app. The script is one level below the app, wherever the page is. */
export function urlOf(path: string): string {
  return new URL(`../${path}`, import.meta.url).href;
}

const TIMEOUT_MS = 30_000;

/**
 * Sends a request. Its path is relative to the app, such as `v1/queues`. A text is sent as it is.
 *
 * @throws {ApiError} if it is refused or gets no response.
 */
export async function call<T>(
  method: "GET" | "POST",
  path: string,
  options?: object | string,
  signal?: AbortSignal,
): Promise<T> {
  const token = sessionStorage.getItem(TOKEN);
  const timeout = AbortSignal.timeout(TIMEOUT_MS);
  let response: Response;
  let text: string;
  try {
    response = await fetch(urlOf(path), {
      method,
      headers: {
        ...(token !== null && { authorization: `Bearer ${token}` }),
        // SvelteKit takes a POST without this type for a form, and may refuse it.
        ...(method === "POST" && { "content-type": "application/json" }),
      },
      signal: signal === undefined ? timeout : AbortSignal.any([signal, timeout]),
      ...(options === undefined
        ? {}
        : { body: typeof options === "string" ? options : JSON.stringify(options) }),
    });
    text = await response.text();
  } catch {
    throw new ApiError(0, "offline", "The server does not respond. Is the worker running?");
  }
  const reply = parse(text);
  if (response.ok) return reply as T;
  const { error = `The server responded with status ${response.status}`, code = "" } = (reply ?? {}) as {
    error?: string;
    code?: string;
  };
  // This 401 is from a login in front of Eddy. The token would keep replacing the browser's password for it.
  if (response.status === 401 && code !== "unauthorized") sessionStorage.removeItem(TOKEN);
  throw new ApiError(response.status, code, error, token !== null, Object(reply));
}

function parse(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** Reads the data at a path. */
type Read<T> = (path: string, signal: AbortSignal) => Promise<T>;

export function get<T>(path: string, signal: AbortSignal): Promise<T> {
  return call<T>("GET", path, undefined, signal);
}

export function post<T>(path: string, options?: object | string): Promise<T> {
  return call<T>("POST", path, options);
}

/** Returns an id with which a repeated request counts once. `randomUUID` is missing without HTTPS. */
export function newRequestId(): string {
  return `page-${crypto.getRandomValues(new Uint32Array(3)).join("-")}`;
}

export function delay(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}

/** Returns the path of a queue, or of something in it. */
export function queuePath(queue: string, ...rest: readonly string[]): string {
  return ["v1/queues", queue, ...rest].map((part, i) => (i === 0 ? part : idToSegment(part))).join("/");
}

/** Returns the query that names a shown job, although other jobs may have its id. */
export function ownQuery({ ref, runRef }: Pick<Job, "ref" | "runRef">): { readonly ref: string | undefined } {
  return { ref: runRef ?? ref };
}

const polls = new Set<() => Promise<void>>();

/**
 * Polls everything on the page now, because something was changed. Resolves when the page has the replies.
 */
export async function refresh(): Promise<void> {
  await Promise.all([...polls].map((poll) => poll()));
}

let isLive = true;

/** Stops polling, or goes on. People who read a list may not want it to move. */
export function setLive(live: boolean): void {
  isLive = live;
  if (live) void refresh();
}

document.addEventListener("visibilitychange", () => {
  if (isLive && !document.hidden) void refresh();
});

interface Polled<T> {
  /** The last reply. Stays if a later request fails. */
  readonly data?: T;
  readonly error?: ApiError | undefined;
}

/**
 * Polls a path while somebody uses the page, and returns the last reply. Without a path it does nothing.
 *
 * @param everyMs the shortest pause between two requests. `Infinity` for a single one.
 */
export function usePolled<T>(path: string | undefined, everyMs = 2_000, read: Read<T> = get): Polled<T> {
  const [state, setState] = useState<Polled<T> & { readonly path?: string }>({});

  useEffect(() => {
    if (path === undefined) return;
    let ending = new AbortController();
    const poll = async (): Promise<void> => {
      ending.abort();
      ending = new AbortController();
      const { signal } = ending;
      try {
        const data = await read(path, signal);
        if (!signal.aborted) setState({ path, data });
      } catch (error) {
        if (signal.aborted) return;
        setState((last) => ({ ...(last.path === path ? last : { path }), error: error as ApiError }));
        // Stop polling. Every request would fail until the person enters a token or chooses a partition.
        if ((error as ApiError).status === 401 || partitionsOf(error as ApiError)) return;
      }
      if (signal.aborted || everyMs === Infinity) return;
      afterPause(everyMs, () => isLive && poll(), signal);
    };
    void poll();
    polls.add(poll);
    return () => {
      polls.delete(poll);
      ending.abort();
    };
  }, [path, everyMs, read]);

  return state;
}
