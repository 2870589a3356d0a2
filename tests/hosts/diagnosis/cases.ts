/**
 * Each way in which jobs stop, with healthy controls. A case is an app, and each of its queues has:
 *
 * - `options` and `every`: its handler's options, and the interval of its schedule
 * - `late` and `fresh`: its jobs of ten minutes ago and of just now. Each is the name of what its handler does
 * - `owner`: `"other"` if another app drains it, and `"nobody"` if no app lists it
 * - `cause` and `says`: its diagnosis, and a part of its message or fix. Without `cause`, it must have none
 * - `sizes`: some of its sizes
 * - `doctor`: the status of its finding, if that is not the cause's usual one
 * - `prints` and `shows`: a part of that finding, and of the first page
 *
 * `only` limits a case or a queue to some runners.
 */
export const RUNNERS = ["worker", "cron", "EDDY_DRAINS"];
const DRAINS = ["cron", "EDDY_DRAINS"];
/** These still run their handlers while the test looks. */
const LASTING = ["worker", "EDDY_DRAINS"];

const THREE = ["ends", "ends", "ends"];
const THEN_HANG = ["ends", "hangs", "hangs", "hangs"];
const HOURLY = { limits: { rate: { jobs: 1, per: "1h" } } };
const LIMITED = { options: HOURLY, late: THREE, cause: "limits", says: "Raise limits.rate" };

export const CASES = {
  "just after the first deploy": {
    isStarted: false,
    queues: { mails: {}, reports: { every: "24h" } },
    title: { cron: "Waiting for the first cron", otherwise: "are fine" },
    prints: { cron: "triggers.crons" },
  },
  "healthy, beside another app": {
    queues: {
      idle: {},
      mails: { late: THREE, prints: "0 ready, 0 running" },
      reports: { every: "24h" },
      long: { only: LASTING, late: ["hangs"], prints: "0 ready, 1 running" },
      theirs: { owner: "other", options: HOURLY, late: THREE },
      "their-schedule": {
        owner: "other",
        every: "24h",
        doctor: "skipped",
        prints: "no handler for its schedule",
      },
      "their-paused": { owner: "other", isPaused: true, late: THREE },
      "their-failed": { owner: "other", options: { maxAttempts: 1 }, fresh: ["lacksSecret"] },
    },
    title: { otherwise: "are fine" },
  },
  "handlers fail": {
    queues: {
      checks: {
        options: { maxAttempts: 1 },
        fresh: ["lacksSecret", "lacksSecret"],
        prints: "2 failed",
        shows: "The API key is wrong",
      },
      alerts: {
        options: { backoff: { base: "24h", max: "24h" } },
        fresh: ["findsPagerDown"],
        prints: "1 retrying",
        shows: "The pager is down",
      },
    },
  },
  "dead letters have no room": {
    fullDeadLetters: "mails",
    app: { cron: { plan: "paid" } },
    queues: {
      mails: {
        options: { maxAttempts: 1, lease: "5m" },
        fresh: ["lacksSecret", ...Array(20).fill("ends")],
        cause: "full",
        says: "is full",
        sizes: { ready: 0, held: 1 },
      },
    },
  },
  "nothing was ever started": {
    isStarted: false,
    queues: {
      mails: { only: DRAINS, late: THREE, cause: "not-drained", says: "No drain has been recorded" },
      reports: { only: ["worker"], late: THREE, cause: "not-drained", says: "No worker takes jobs" },
      idle: {},
    },
  },
  "the drains have stopped": {
    isStarted: false,
    hasRunBefore: true,
    queues: {
      sweeps: { every: "1m", cause: "not-drained", says: "A schedule is due" },
      mails: { late: THREE, cause: "not-drained", says: "The last drain ended" },
      paused: { every: "1m", isPaused: true, prints: "running, paused" },
    },
  },
  "a queue is unlisted, and another app's cron is rare": {
    hasRunBefore: true,
    queues: {
      mails: { fresh: THREE },
      forgotten: { owner: "nobody", late: THREE, cause: "no-handler", says: "add the queue to queues" },
      theirs: { owner: "other", late: THREE, cause: "no-handler", says: "leave it", doctor: "skipped" },
    },
  },
  "jobs are kept back": {
    app: { cron: { plan: "paid", maxTime: "8s" }, EDDY_DRAINS: { objects: { idle: 1 } } },
    queues: {
      videos: { late: ["hangs", "hangs", "hangs"], cause: "long-job", says: "set the handler's timeout" },
      hourly: LIMITED,
      paced: {
        ...LIMITED,
        options: { limits: { rate: { jobs: 1, per: "1s" } } },
        late: Array(200).fill("ends"),
      },
      paused: { isPaused: true, late: THREE, cause: "paused", says: "eddy resume paused" },
      busy: { only: LASTING, late: THEN_HANG, cause: "behind", says: "The workers are busy" },
      slow: { only: ["cron"], late: Array(100).fill("takesLong"), cause: "budget", says: "budget.maxTime" },
      capped: {
        only: LASTING,
        options: { concurrency: 4, limits: { running: 1 } },
        late: THEN_HANG,
        cause: "limits",
        says: "Raise limits.running",
      },
      keyed: {
        only: LASTING,
        options: { concurrency: 4, limits: { perKey: { running: 1 } } },
        key: "acme",
        late: THEN_HANG,
        cause: "limits",
        says: "Raise limits.perKey",
      },
      idle: {},
    },
  },
  "a queue's own objects are full": {
    only: ["EDDY_DRAINS"],
    app: { EDDY_DRAINS: { objects: { scans: 2 } } },
    queues: {
      scans: {
        options: { concurrency: 2 },
        late: ["ends", ...Array(50).fill("hangs")],
        cause: "behind",
        says: "objects: { scans: 4 }",
      },
    },
  },
  // An object starts its next drain at once.
  "the budget is too small": {
    only: ["cron"],
    app: { cron: { budget: { maxJobs: 5 } } },
    queues: {
      mails: {
        options: { concurrency: 4, limits: { running: 10, perKey: { running: 2 } } },
        key: "acme",
        late: Array(30).fill("ends"),
        cause: "budget",
        says: "budget.maxJobs",
      },
    },
  },
  "the budget has no room for a job": {
    only: DRAINS,
    app: { otherwise: { budget: { requestsPerJob: 60 } } },
    queues: { mails: { fresh: THREE, cause: "drain-failed", says: "maxRequests" } },
  },
  "the broker refuses an option": {
    queues: { mails: { options: { prefetch: 100_000 }, cause: "options-refused", says: "prefetch" } },
    health: 503,
  },
  "the login had expired for a while": {
    only: ["worker"],
    losesLogin: true,
    queues: { mails: { cause: "worker-stopped", says: "restart the process" } },
    health: 503,
  },
  "the broker refuses the worker's writes": {
    only: ["worker"],
    refusedWrites: "reports",
    queues: { reports: { every: "1s", cause: "broker-failed", says: "its requests to the broker fail" } },
  },
  "the broker's token is wrong": {
    token: "wrong",
    queues: { mails: {} },
    prints: { otherwise: "EDDY_BROKER_TOKEN" },
    health: 503,
  },
};
