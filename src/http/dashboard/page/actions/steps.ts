/**
 * Divides an action on many jobs or runs into requests, and adds up their replies.
 *
 * @module
 */
import type { BulkPage, BulkRefusal } from "../../../../job/list/types.ts";
import { ApiError, delay, newRequestId } from "../api.ts";

/** A job or a run as a list has shown it. RabbitMQ's jobs have no ref. */
export interface Listed {
  readonly queue: string;
  readonly id: string;
  readonly ref?: string | undefined;
}

/** An action's results so far. */
export interface Tally {
  readonly changed: number;
  /** The runs that a delete has asked to cancel instead. */
  readonly cancelled: number;
  readonly refused: readonly BulkRefusal[];
  /** The jobs that had moved on since they were listed. */
  readonly stale: readonly Listed[];
  /** Set if a failed request may have changed jobs that are not counted. */
  readonly isUnsure?: boolean | undefined;
  /** Set if the server says that work may be left. */
  readonly isIncomplete?: boolean | undefined;
  readonly isDone: boolean;
}

export const NOTHING: Tally = { changed: 0, cancelled: 0, refused: [], stale: [], isDone: false };

/** Sends an action's next request, and returns what that has done. After an error, it repeats the request. */
export type Step = () => Promise<Tally>;

export function sumOf(before: Tally, next: Tally): Tally {
  return {
    changed: before.changed + next.changed,
    cancelled: before.cancelled + next.cancelled,
    refused: [...before.refused, ...next.refused],
    stale: [...before.stale, ...next.stale],
    isUnsure: before.isUnsure || next.isUnsure,
    isIncomplete: before.isIncomplete || next.isIncomplete,
    isDone: next.isDone,
  };
}

/** The reply of the routes that take refs. Each has its own name for the count. */
export interface RefsReply {
  readonly changed?: number;
  readonly deleted?: number;
  readonly redriven?: number;
  readonly cancelled?: number;
  readonly refused: readonly BulkRefusal[];
  readonly stale: readonly string[];
  readonly left: readonly string[];
}

export type SendRefs = (queue: string, refs: readonly string[], requestId: string) => Promise<RefsReply>;

/** Far fewer than the API allows, because Stop takes effect only between two requests. */
const REFS_PER_REQUEST = 100;

/**
 * Changes exactly these jobs. Where a job has no ref, its id stands for it.
 *
 * @param order `"lastFirst"` sends the last page first. Otherwise deleting a key's first job would make the
 * ref of its next job stale.
 */
export function refSteps(
  listed: readonly Listed[],
  send: SendRefs,
  order: "firstFirst" | "lastFirst" = "firstFirst",
): Step {
  const pages = [...Map.groupBy(listed, ({ queue }) => queue).values()].flatMap(pagesOf);
  if (order === "lastFirst") pages.reverse();
  let requestId = newRequestId();
  let isUnsure = false;
  return async () => {
    const [page = []] = pages;
    if (page[0] === undefined) return { ...NOTHING, isDone: true };
    const { queue } = page[0];
    const reply = await repeatIfLost(() => send(queue, page.map(nameOf), requestId)).catch((error) => {
      // The server remembers no failed request. Jobs that this one has changed look stale to a repeat.
      isUnsure ||= !isLost(error);
      throw error;
    });
    const among = (names: readonly string[]) => page.filter((job) => names.includes(nameOf(job)));
    if (reply.left.length > 0) pages[0] = among(reply.left);
    else pages.shift();
    requestId = newRequestId();
    return {
      changed: reply.changed ?? reply.deleted ?? reply.redriven ?? 0,
      cancelled: reply.cancelled ?? 0,
      refused: reply.refused,
      stale: among(reply.stale),
      isUnsure: isUnsure && reply.stale.length > 0,
      isDone: pages.length === 0,
    };
  };
}

function nameOf({ ref, id }: Listed): string {
  return ref ?? id;
}

function pagesOf(listed: readonly Listed[]): Listed[][] {
  return Array.from({ length: Math.ceil(listed.length / REFS_PER_REQUEST) }, (_, page) =>
    listed.slice(page * REFS_PER_REQUEST, (page + 1) * REFS_PER_REQUEST),
  );
}

/** The pauses before the repeats of a request whose response was lost, in milliseconds. */
const REPEAT_PAUSES_MS = [250, 1_000];

async function repeatIfLost<T>(request: () => Promise<T>): Promise<T> {
  for (const pauseMs of REPEAT_PAUSES_MS) {
    try {
      return await request();
    } catch (error) {
      if (!isLost(error)) throw error;
      await delay(pauseMs);
    }
  }
  return await request();
}

/** True if there was no response, or only a proxy's error. Eddy's own errors have a code. */
function isLost(error: unknown): boolean {
  return error instanceof ApiError && (error.status === 0 || (error.status >= 500 && error.code === ""));
}

/** Changes whatever matches when the requests arrive, so its question must name no number. */
export function cursorSteps(send: (cursor: string | undefined) => Promise<BulkPage>): Step {
  let cursor: string | undefined;
  let isUnsure = false;
  return async () => {
    const page = await send(cursor).catch((error) => {
      isUnsure = true;
      throw error;
    });
    cursor = page.cursor;
    return { ...NOTHING, ...page, isUnsure, isDone: cursor === undefined };
  };
}
