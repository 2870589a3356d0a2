/** Tests each rule for connections alone. A row has a queue, the other queues, and the decision for the first. */
import { expect, test } from "bun:test";
import {
  callsThatFit,
  connectionsTaken,
  wantsConnection,
} from "../../../src/loop/budget/connections/demand.ts";
import {
  callsToStart,
  mayConnect,
  overtakes,
  reservationEndsAt,
  slotsToClaim,
} from "../../../src/loop/budget/connections/sharing.ts";
import { ConnectionUse } from "../../../src/loop/budget/connections/use.ts";

const NOW = 100_000;

/** By default, a queue fetches, has free slots and has long been empty. `expectedFor` has a time for each call. */
function useOf({ rate, jobs = 0, expectedFor = [], running = 1, queues = 2, calls = 0, state, ...measured }) {
  const queue = {
    options: { settings: { rules: { rate } } },
    worker: { running, queues: Array(queues) },
    waiting: Array(jobs),
    calls: { size: calls },
    freeSlots: 10,
    takesJobs: true,
    wasEmpty: true,
    lastClaim: "drained",
    holdsNoLease: true,
    pollAt: Infinity,
    retryAt: Infinity,
    isFillingBatch: () => false,
    ...state,
  };
  const aboutToFetch = new Map(expectedFor.map((ms) => [{}, NOW - ms]));
  return Object.assign(
    new ConnectionUse(queue, 5, { earlier: { requestsPerJob: 1 }, callsAlone: 0 }),
    { aboutToFetch },
    measured,
  );
}

/** Returns a pool, and the queue in question. That one has started a job last, unless it `isOldest`. */
function poolOf(own, others, limit = 5) {
  const use = useOf(own);
  const all = own.isOldest ? [use, ...others.map(useOf)] : [...others.map(useOf), use];
  const free = all.reduce((left, { openRequests }) => left - openRequests, limit);
  return [{ limit, free, uses: new Map(all.entries()) }, use];
}

const rate = { jobs: 2, perMs: 1_000 };
const QUICK = { isMeasured: true, requestMs: 50, slowestMs: 50 };
const NEW = { learned: { callsAlone: 0 } };
const FANS_OUT = { learned: { earlier: {}, callsAlone: 1 } };
const BETWEEN_JOBS = { activeAt: NOW - 1_999 };

test.each([
  ["one for each, at first", {}, 5],
  [
    "fewer by those that send, wait or are about to send",
    { openRequests: 1, queuedRequests: 1, expectedFor: [249] },
    2,
  ],
  ["none if too many do", { openRequests: 5, queuedRequests: 3 }, 0],
  ["more if requests are quick", QUICK, 30],
  ["but only once the queue is measured", { ...QUICK, isMeasured: false }, 5],
  ["more if jobs prepare their requests", { ...QUICK, msBeforeFetch: 50 }, 45],
  ["eight more for a late call", { expectedFor: [250] }, 13],
  ["but not while a request is in line", { expectedFor: [250], queuedRequests: 1 }, 4],
  ["nor if the pause is shorter than a request", { expectedFor: [900], slowestMs: 1_000 }, 4],
  ["unless the usual job makes none", { expectedFor: [900], slowestMs: 1_000, requestsPerCall: 0.4 }, 13],
])("calls that fit five connections: %s", (_, own, calls) => {
  expect(callsThatFit(useOf(own), 5, NOW)).toBe(calls);
});

test.each([
  ["the open ones, and those of the next 250 ms", { openRequests: 2, expectedFor: [0, 249, 250] }, 4],
  ["only the open ones if it rarely fetches", { makesRequests: false, openRequests: 1, expectedFor: [0] }, 1],
  ["one for all requests in line", { queuedRequests: 9 }, 1],
  ["one for several quick calls", { ...QUICK, expectedFor: [0, 0, 0] }, 1],
  ["at least the open ones", { ...QUICK, openRequests: 3 }, 3],
  ["none for claimed jobs", { jobs: 2 }, 0],
  ["under a rate, one for each, and one for a claim", { rate, jobs: 2, state: { isClaiming: true } }, 3],
  ["as far as slots are free", { rate, jobs: 2, state: { freeSlots: 1 } }, 1],
])("connections that a queue has taken: %s", (_, own, taken) => {
  expect(connectionsTaken(useOf(own), NOW)).toBe(taken);
});

test.each([
  ["for a claimed job", { jobs: 1 }, true],
  ["not without requests", { jobs: 1, makesRequests: false }, false],
  ["not after it has stopped", { jobs: 1, state: { takesJobs: false } }, false],
  ["not without a slot", { jobs: 1, state: { freeSlots: 0 } }, false],
  ["not while a batch fills", { jobs: 1, state: { isFillingBatch: () => true } }, false],
  ["not for a claim", { state: { pollAt: NOW } }, false],
  ["for the only queue's claim", { queues: 1, state: { pollAt: NOW } }, true],
  ["for a claim under a rate", { rate, state: { retryAt: NOW } }, true],
  ["for the next claim of a backlog", { rate, state: { lastClaim: "empty" } }, true],
  ["not if no claim is due", { rate }, false],
  ["not during a claim", { rate, state: { pollAt: NOW, isClaiming: true } }, false],
])("a queue wants a connection: %s", (_, own, wants) => {
  expect(wantsConnection(useOf(own), NOW)).toBe(wants);
});

test.each([
  ["any number without requests", { makesRequests: false }, [{ openRequests: 5 }], Infinity],
  ["one for each free connection", { openRequests: 1 }, [{ openRequests: 2 }], 2],
  ["none if all are taken", {}, [{ openRequests: 5 }], 0],
  ["one if the drain runs no job", { running: 0 }, [{ openRequests: 5 }], 1],
  ["one of an unknown queue", { makesRequests: undefined }, [{ openRequests: 5 }], 1],
  ["unless it has a rate", { makesRequests: undefined, rate }, [{ openRequests: 5 }], 0],
  ["none on connections that others are about to use", {}, [{ expectedFor: [0, 0] }], 3],
  ["unless its jobs have waited at the broker", { rate, jobs: 2 }, [{ expectedFor: [0, 0, 0, 0] }], 2],
  ["and even those only on free ones", { rate, jobs: 2 }, [{ openRequests: 4 }], 1],
  ["one less for each waiting queue with fewer", { openRequests: 1 }, [{ jobs: 9 }, { jobs: 9 }], 2],
  ["but not for one with more", {}, [{ jobs: 9, openRequests: 1 }], 4],
  ["among equals, one less for the older", {}, [{ jobs: 9 }], 4],
  ["but not for the newer", { isOldest: true }, [{ jobs: 9 }], 5],
  [
    "one less for all queues between jobs",
    { openRequests: 1, slowestMs: 500 },
    [BETWEEN_JOBS, BETWEEN_JOBS],
    3,
  ],
  ["unless its requests are quick", { openRequests: 1, slowestMs: 499 }, [BETWEEN_JOBS], 4],
  ["or it has no connection", {}, [BETWEEN_JOBS], 5],
  ["or they have one", { openRequests: 1 }, [{ ...BETWEEN_JOBS, openRequests: 1 }], 3],
  ["or they need none", { openRequests: 1 }, [{ ...BETWEEN_JOBS, makesRequests: false }], 4],
  ["or they have rested for two seconds", { openRequests: 1 }, [{ activeAt: NOW - 2_000 }], 4],
  ["one of a queue that fans out", FANS_OUT, [], 1],
  ["and none beside it", { ...FANS_OUT, calls: 1 }, [], 0],
  ["one of a new queue", NEW, [], 1],
  ["and none beside it for 250 ms", { ...NEW, calls: 1, activeAt: NOW - 249 }, [], 0],
  ["but afterwards", { ...NEW, calls: 1, activeAt: NOW - 250 }, [], 5],
  ["or once it is measured", { ...NEW, isMeasured: true }, [], 5],
])("calls that may start: %s", (_, own, others, calls) => {
  expect(callsToStart(...poolOf(own, others), NOW)).toBe(calls);
});

test.each([
  ["all in a bounded drain", {}, [{ openRequests: 3 }], "bounded", Infinity],
  ["under a rate, those that can start", { rate }, [{ openRequests: 3 }], "bounded", 2],
  ["unless the other queues are idle", { rate }, [{}], "bounded", Infinity],
  ["in a lasting drain, those that can start", { openRequests: 3 }, [], "lasting", 2],
  ["and one more among several queues", { openRequests: 3 }, [{}], "lasting", 3],
])("slots that a claim fills: %s", (_, own, others, kind, slots) => {
  expect(slotsToClaim(...poolOf(own, others), kind, NOW)).toBe(slots);
});

test.each([
  ["never without a job", {}, [BETWEEN_JOBS], Infinity],
  ["when a call is late", { jobs: 1 }, [{ activeAt: NOW }], NOW + 250],
  ["when a queue has rested", { jobs: 1 }, [BETWEEN_JOBS], NOW + 1],
])("a queue's next chance: %s", (_, own, others, at) => {
  expect(reservationEndsAt(...poolOf(own, others), NOW)).toBe(at);
});

test.each([
  ["not if none is free", {}, [{ openRequests: 5 }], false],
  ["if two are free", { openRequests: 3 }, [{ jobs: 1 }], true],
  ["the last one, if nobody else needs it", { openRequests: 4 }, [{}], true],
  ["not if another queue is about to send", { openRequests: 4 }, [{ expectedFor: [0] }], false],
  ["or to start a job", { openRequests: 4 }, [{ jobs: 1 }], false],
  ["unless that queue has one", { openRequests: 3 }, [{ openRequests: 1, jobs: 1 }], true],
  ["as its queue's first", {}, [{ openRequests: 4 }, { expectedFor: [0] }], true],
  ["but not before a queue with a rate", {}, [{ openRequests: 4 }, { rate, jobs: 1 }], false],
  ["unless both have one", { rate }, [{ openRequests: 4 }, { rate, jobs: 1 }], true],
  ["if a queue between jobs is empty", { openRequests: 4 }, [BETWEEN_JOBS], true],
  [
    "not if that has more jobs",
    { openRequests: 4 },
    [{ ...BETWEEN_JOBS, state: { wasEmpty: false } }],
    false,
  ],
  ["or a rate", { openRequests: 4 }, [{ ...BETWEEN_JOBS, rate }], false],
])("a request gets a connection: %s", (_, own, others, may) => {
  expect(mayConnect(...poolOf(own, others), NOW)).toBe(may);
});

test("a connection is not kept if it is the only one, or from a request that is not a job's", () => {
  expect(mayConnect(...poolOf({}, [{ rate, jobs: 1 }], 1), NOW)).toBe(true);
  expect(mayConnect(poolOf({ openRequests: 4 }, [{ rate, jobs: 1 }])[0], undefined, NOW)).toBe(true);
});

test.each([
  ["if its queue has fewer connections", { openRequests: 1 }, { openRequests: 2, rate }, true],
  ["not if it has more", { openRequests: 2, rate }, { openRequests: 1 }, false],
  ["not among equals", {}, {}, false],
  ["unless only it has a rate", { rate }, {}, true],
])("a request overtakes another: %s", (_, own, earlier, does) => {
  expect(overtakes(useOf(own), useOf(earlier))).toBe(does);
});

test.each([
  ["while nothing is known", undefined, {}, true],
  ["if the usual call makes more", 2, {}, true],
  ["not if it makes one", 1, {}, false],
  ["not after the call's end", 2, { isOver: true }, false],
])("a second request is expected: %s", (_, requestsPerCall, call, isExpected) => {
  const use = useOf({ requestsPerCall });
  use.noteRequest(call, NOW);
  use.noteResponse(call, 50, NOW);
  expect(use.aboutToFetch.has(call)).toBe(isExpected);
});

test("one slow request among quick ones counts at once, and fades slowly", () => {
  const use = useOf({});
  const slowestAfter = (ms) => {
    use.noteResponse({ isOver: true }, ms, NOW);
    return Math.round(use.slowestMs);
  };
  expect([50, 2_050, 50].map(slowestAfter)).toEqual([50, 2_050, 1_850]);
});

test("a call that only used the broker counts as one without requests", () => {
  const use = useOf({ requestsPerCall: undefined, requestMs: 100 });
  const call = { startedAt: NOW, requests: 1 };
  use.onHandlerStart(call);
  use.onHandlerEnd(call, NOW);
  expect(use).toMatchObject({ makesRequests: false, requestMs: 90 });
});
