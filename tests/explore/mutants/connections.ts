/**
 * One mutant for each rule by which queues share connections.
 *
 * @module
 */
import type { Mutant } from "./mutant.ts";

/** By default, a mutant makes its rule's condition false. */
type Row = readonly [rule: string, search: string, replace?: string];

function mutantsOf(file: string, test: string, rows: readonly Row[]): Mutant[] {
  return rows.map(([rule, search, replace = "false"]) => ({
    name: `connections-${rule.replaceAll(" ", "-")}`,
    loses: rule,
    file: `src/loop/budget/${file}.ts`,
    search,
    replace,
    tests: [`tests/core/${test}.test.ts`],
  }));
}

export const CONNECTIONS: readonly Mutant[] = [
  ...mutantsOf("connections/sharing", "loop/connection_rules", [
    ["jobs without requests start", "own.makesRequests === false"],
    ["rates wait before the claim", "if (waitsBeforeClaim(own)", "if (false"],
    ["bounded drains claim all", 'kind === "bounded"'],
    ["an only queue hoards no job", "pool.uses.size === 1"],
    ["one more job is claimed", "now) + 1", "now)"],
    ["coming requests count", " - reservedByOthers(pool, own, now)", ""],
    ["no job waits twice", "reserved > share"],
    ["a queue gets its share", "share > 0"],
    ["an idle drain starts a job", "own.queue.worker.running === 0"],
    ["an unknown queue starts a job", "own.makesRequests === undefined"],
    ["an unknown rate waits", " && !waitsBeforeClaim(own)", ""],
    ["the fewest start first", "theirs < taken"],
    ["equals take turns", "index < all.indexOf(own)"],
    ["a queue keeps its first", "connectionsTaken(own, now) === 0"],
    ["slow jobs leave one", "queuesBetweenJobs(pool, own, now).length > 0"],
    ["quick jobs leave none", "own.slowestMs < SLOW_REQUEST_MS"],
    ["none is kept for long", "now < other.activeAt + KEPT_FOR_QUEUE_MS", "true"],
    ["none is kept without requests", "other.makesRequests !== false", "true"],
    ["idle queues set no timer", "!wantsConnection(own, now)"],
    ["the limit holds", "pool.free === 0"],
    ["only the last is kept", "pool.free > 1"],
    ["an only one is not kept", "pool.limit === 1"],
    ["a first request is sent", "own.openRequests === 0"],
    ["rates get the last", "winsTie(other, own)"],
    ["first requests get the last", "aboutToSend.length > 0"],
    ["first jobs get the last", "without.some((other) => wantsConnection(other, now))"],
    ["slow requests leave one", ".some(expectsMoreJobs)", ".some(() => false)"],
    ["the fewest send first", "open < theirs"],
    ["rates send first", "winsTie(own, earlier)"],
  ]),
  ...mutantsOf("connections/demand", "loop/connection_rules", [
    ["late calls let more start", " + forLate", ""],
    ["a line stops those starts", "use.queuedRequests > 0 ?", "false ?"],
    ["rare requests take none ahead", "if (use.makesRequests === false)", "if (false)"],
    ["a line takes one", "calls === 0"],
    ["rates take theirs at the claim", " + ratedCallsClaimed(use)", ""],
    ["a full queue wants none", "queue.freeSlots === 0"],
    ["a stopped queue wants none", "!queue.takesJobs"],
    ["a filling batch wants none", "queue.isFillingBatch(now)"],
    ["a claim in flight wants none", "queue.isClaiming"],
    ["a plain claim wants none", "queue.worker.queues.length > 1"],
    ["a due claim wants one", "isClaimDue || ", ""],
    ["a backlog wants one", "queue.holdsNoLease"],
    ["a first request proves nothing", "!isMeasured"],
    ["quick calls share one", " + TARGET_BATCH_MS) /", ") /"],
    ["preparing calls share one", "LEAD_TIME_FACTOR * msBeforeFetch", "0"],
    ["rare requests are soon late", "Math.round(requestsPerCall) === 0"],
    ["a short pause is not late", "Math.max(TARGET_BATCH_MS, slowestMs)", "TARGET_BATCH_MS"],
  ]),
  ...mutantsOf("connections/rates", "loop/connection_rules", [
    ["two rates are equals", "other && waitsBeforeClaim(other)"],
    ["a rate hides more jobs", " || waitsBeforeClaim(use)", ""],
  ]),
  ...mutantsOf("connections/use", "loop/connection_rules", [
    ["an unknown call goes on", "this.requestsPerCall === undefined"],
    ["a further request is expected", "Math.round(this.requestsPerCall)", "0"],
    ["one slow request counts", "Math.max(ms, movingAverage(this.slowestMs", "(movingAverage(this.slowestMs"],
    ["a missing request is quick", "this.requestMs &&= ", ""],
    ["the broker needs none", "this.requestsPerCall >= NEGLIGIBLE_REQUESTS", "call.requests > 0"],
  ]),
  ...mutantsOf("connections/use", "loop/connection_mixes", [
    ["polling proves enough", "made - inFlight >= RESPONSES_TO_MEASURE"],
  ]),
  ...mutantsOf("connections", "loop/connection_mixes", [
    ["a job in line protects no request", "waiter.call === one"],
    ["a running job protects requests", "this.#waiters.some((waiter) => waiter.call === one)", "true"],
    ["a job keeps its own requests", "!call.isOver"],
    ["an ended job gets some time", "madeAt + ORPHAN_REQUEST_MS", "madeAt"],
    ["an older job may share a request", "startedAt < madeAt"],
    ["time in line is no hanging", "return connectedAt +", "return madeAt +"],
    ["only a shortage aborts", "if (this.free > 0) return;", ""],
  ]),
  ...mutantsOf("connections", "loop/connections", [
    ["a timeout frees them", "times.madeAt <= clock.givenUp.at"],
    ["a start ends a turn", "this.uses.delete(queue.name);", ""],
  ]),
  ...mutantsOf("connections", "worker/connection_warnings", [
    ["no advice without a wait", "waitedMs > (now - madeAt) / 10", "true"],
    ["no advice after our own abort", "!isByEddy", "true"],
  ]),
];
