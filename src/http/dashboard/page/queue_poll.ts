/**
 * Polls `v1/queues`. Most polls leave out its costly parts, and show the last ones again.
 *
 * @module
 */
import { joinDrains } from "../../../worker/drain/past_drains.ts";
import type { History, Queue } from "./api.ts";

export interface QueueList {
  readonly queues: readonly Queue[];
  readonly history?: History | undefined;
  /** Why queues that the worker does not declare may be missing. */
  readonly searchError?: string | undefined;
}

interface QueuePage extends QueueList {
  readonly searched?: number;
  readonly cursor?: number;
}

/** The history makes a response large, so only one poll in this time asks for it. In milliseconds. */
const HISTORY_EVERY_MS = 15_000;
/** The shortest time between two searches for undeclared queues, in milliseconds. */
const SEARCH_EVERY_MS = 60_000;
/** Between two searches, the polls read this many times as many queues as the search has. */
const READS_PER_SEARCHED = 15;
/** Listing the queues among 100,000 Redis keys costs about as much as reading this many. */
const LIST_READS = 2;

/**
 * Returns a function that reads all queues, with their history if `minutes` is given. The page paces the
 * searches, because each poll of a Worker may reach a new isolate.
 */
export function queuePoll(
  get: (path: string, signal: AbortSignal) => Promise<QueuePage>,
  minutes?: number,
  now = () => performance.now(),
): (path: string, signal: AbortSignal) => Promise<QueueList> {
  let last: QueueList = { queues: [] };
  let historyAt = 0;
  let searchAt = 0;
  let readsUntilSearch = 0;
  return async (path, signal) => {
    const others = last.queues.filter(({ declared }) => declared === false);
    // A process remembers its search, and the user can change the queues that it has found.
    const searches =
      others.some(({ served }) => served !== false) || (now() >= searchAt && readsUntilSearch <= 0);
    const withHistory = minutes !== undefined && now() >= historyAt;
    const query = `${withHistory ? `&minutes=${minutes}` : ""}&undeclared=${searches}`;
    const pages: QueuePage[] = [];
    for (let cursor: number | undefined = 0; cursor !== undefined; cursor = pages.at(-1)?.cursor)
      pages.push(await get(`${path}?runs=false&cursor=${cursor}${query}`, signal));
    const queues = pages.flatMap((page) => page.queues);
    const history = historyOf(pages) ?? last.history;
    if (withHistory) historyAt = now() + HISTORY_EVERY_MS;
    if (searches) {
      searchAt = now() + SEARCH_EVERY_MS;
      readsUntilSearch =
        READS_PER_SEARCHED * pages.reduce((sum, { searched = 0 }) => sum + searched, LIST_READS);
      last = { queues, history, searchError: pages.find((page) => page.searchError)?.searchError };
    } else {
      readsUntilSearch -= queues.length;
      const stillOthers = others.filter((other) => queues.every(({ queue }) => queue !== other.queue));
      last = { ...last, queues: [...queues, ...stillOthers], history };
    }
    return last;
  };
}

function historyOf(pages: readonly QueuePage[]): History | undefined {
  const histories = pages.flatMap(({ history }) => history ?? []);
  return (
    histories[0] && {
      ...histories[0],
      queues: histories.flatMap(({ queues }) => queues),
      drains: joinDrains(histories.flatMap(({ drains }) => drains)),
    }
  );
}
