/**
 * The checks that send jobs. Each gets a scratch queue of its own, and uses only the broker's contract.
 *
 * Each call may be one of a Worker's 50 requests. Keep each check below 25 calls.
 *
 * @module
 */
import { ANY_SIGNAL, type Capability, isFullQueue } from "../broker.ts";
import { type Finding, ok, skipped, warning } from "../diagnostics.ts";
import { PAGE_VERSION, pageName } from "../job/pages.ts";
import { changeSaved } from "../job/saved.ts";
import { settledWithin } from "../util/async.ts";
import { same } from "./cases/assert.ts";
import {
  comeBackWhole,
  DELAY,
  ORDERED_KEY,
  PAUSE,
  RATE,
  RENEWAL,
  REPEATED_ACK,
  REPEATED_CLAIM,
  REPEATED_ENQUEUE,
  RUNNING_PER_KEY,
  type SharedCase,
  UNIQUE_LATEST,
  UNIQUE_UNTIL_STARTED,
} from "./cases/shared.ts";
import { ACK, drain, ids, idsOf, job, LONG_MS, put, settle } from "./cases/steps.ts";
import { reasonOf } from "./failure.ts";
import { type Scratch, WAIT_MS } from "./scratch.ts";

export interface DoctorCheck {
  /** The feature in words, such as "delay jobs". A broker has it if it has `needs` and `method`. */
  readonly ability?: string;
  readonly needs?: readonly Capability[];
  readonly method?: "peek";
  /** Fails with a `ConformanceFailure`. Returns a finding, unless the check has the message `passed`. */
  run(scratch: Scratch): Promise<Finding | undefined> | Promise<void>;
  readonly passed?: string;
  /** The message for a wrong reply. */
  readonly fault: string;
  /** True if a cache causes that fault. */
  readonly findsCaches?: true;
  /** True if an app may do without the feature. The broker's refusal is then only a warning. */
  readonly isOptional?: true;
}

/** The checks by name, in their order. The others run only if the first one gets replies. */
export const DOCTOR_CHECKS: Readonly<Record<string, DoctorCheck>> = {
  "round-trip": {
    run: roundTrip,
    fault: "Jobs did not come back unchanged",
  },
  repeats: {
    ...cases(REPEATED_ENQUEUE, REPEATED_ACK, REPEATED_CLAIM),
    ability: "recognise a repeated enqueue",
    passed: "An enqueue, a claim and an ack that are sent twice count once",
    fault: "A request that was sent twice did not count once",
  },
  renewals: {
    ...cases(RENEWAL),
    passed: "A renewed lease keeps its jobs beyond its first deadline",
    fault: "A renewal did not extend its lease, so long jobs will run twice",
    findsCaches: true,
  },
  "dead-letters": {
    run: deadLetters,
    method: "peek",
    ability: "show dead letters",
    passed: "Dead letters are kept, listed newest first and found by a search",
    fault: "The list of dead letters is wrong",
  },
  "wake-ups": {
    run: wakeUps,
    passed: "A new job wakes idle workers",
    fault: "Notifications of new jobs do not work",
    needs: ["wake"],
    ability: "notify this connection of new jobs",
  },
  pause: {
    ...cases(PAUSE),
    ability: "pause a queue",
    passed: "Pause, resume and pause again reach the broker",
    fault: "The broker ignored a pause or a resume",
    findsCaches: true,
  },
  delays: {
    ...cases(DELAY),
    ability: "delay jobs",
    passed: "A delayed job comes after its delay, and not before",
    fault: "A delayed job came too early, or not at all",
    isOptional: true,
  },
  keys: {
    ...cases(RUNNING_PER_KEY),
    ability: "limit jobs by `key`",
    passed: "The jobs of a `key` keep to their limit",
    fault: "The broker ignored `key`, so the jobs of a key do not keep to their limit",
    isOptional: true,
  },
  order: {
    ...cases(ORDERED_KEY),
    ability: "order jobs by `key`",
    passed: "The jobs of an ordered `key` run one by one, also during a retry",
    fault: "The broker ignored an ordered `key`, so its jobs run at once or out of order",
    isOptional: true,
  },
  unique: {
    ...cases(UNIQUE_LATEST, UNIQUE_UNTIL_STARTED),
    ability: "keep jobs `unique`",
    passed: "A `unique` job replaces or keeps out its duplicates",
    fault: "The broker ignored `unique`, so duplicates run or new jobs are dropped",
    isOptional: true,
  },
  rates: {
    ...cases(RATE),
    ability: "limit a queue's rate",
    passed: "A queue keeps to its rate",
    fault: "The broker did not keep to a queue's rate",
    isOptional: true,
  },
  workflows: {
    run: sleepingRun,
    needs: ["full"],
    ability: "let a run with 20 kB of journal sleep",
    passed: "A run with 20 kB of journal slept, and woke with all of it",
    fault: "A run with 20 kB of journal could not sleep and wake again",
    isOptional: true,
  },
  burst: {
    run: burst,
    fault: "A burst of enqueues lost or repeated jobs",
  },
};

/** Runs conformance cases in turn. Each but the last must leave no job to claim. */
function cases(...all: SharedCase[]): Pick<DoctorCheck, "needs" | "run"> {
  return {
    needs: all.flatMap(({ needs }) => needs),
    async run(scratch) {
      for (const { run } of all) await run(scratch);
    },
  };
}

async function roundTrip({ open, platform }: Scratch): Promise<Finding> {
  const { queue } = await open();
  const bodies = [
    '{"text":"Ärger \\"\\\\ 日本語 🌀","number":12345678901234567890.0}\0\r\n',
    Uint8Array.from({ length: 256 }, (_, byte) => byte),
    "x".repeat(Math.min(100_000, queue.limits.maxBodyBytes)),
  ];
  const jobs = bodies.map((body, n) => job(`job${n + 1}`, { body, headers: { "sent-by": "eddy doctor" } }));
  const startedAt = platform.now();
  same(await settle(queue, await comeBackWhole(queue, jobs), ACK), ["done", "done", "done"], "the acks");
  const ms = Math.round(platform.now() - startedAt);
  return ok(
    "round-trip",
    `Text and binary jobs were enqueued, delivered byte for byte and acked in ${ms} ms`,
  );
}

/** Lists dead letters backwards and searches for a non-ASCII text. Brokers of one kind differ in both. */
async function deadLetters({ open, takeDue }: Scratch): Promise<void> {
  const { queue } = await open();
  const sent = idsOf("a", 8);
  await put(queue, ...sent);
  await settle(queue, await takeDue(queue, 8), { kind: "dead", error: "Ärger" });
  same(ids(await queue.peek!("dead", 3, { newestFirst: true })), ["a8", "a7", "a6"], "the newest ones");
  same(ids(await queue.peek!("dead", 20, { search: "ÄRGER" })), sent, "a search");
}

async function wakeUps({ open, platform, diagnostics }: Scratch): Promise<Finding | undefined> {
  const { queue } = await open();
  const fix = diagnostics.fixes?.wake ?? "Connect to the broker without a pooler or proxy";
  const { promise: news, resolve } = Promise.withResolvers<void>();
  let isEnqueuing = false;
  let isWoken = false;
  const onWake = (): void => {
    // A watch may call once when it begins, which proves nothing.
    isWoken = isEnqueuing;
    if (isWoken) resolve();
  };
  const watch = await queue.watch!(onWake, () => resolve()).catch(reasonOf);
  if (typeof watch === "string") return warning("wake-ups", watch, fix);
  try {
    isEnqueuing = true;
    await put(queue, "a");
    await settledWithin(platform, WAIT_MS, news);
  } finally {
    await watch.close();
  }
  if (isWoken && !watch.isPolling?.()) return undefined;
  return warning(
    "wake-ups",
    "No notification of a new job arrived, so jobs wait for a worker's next poll",
    fix,
  );
}

const SLEEP_MS = 200;

/** Sends the verdict of a run that sleeps. Brokers keep a journal with its job or in pages, so it has both. */
async function sleepingRun({ open, takeDue, passMs }: Scratch): Promise<Finding | undefined> {
  const { queue } = await open();
  if (!isFullQueue(queue)) return skipped("workflows", "The broker cannot store a run's journal");
  const tail = "x".repeat(20_000);
  const saved = JSON.stringify(changeSaved({}, { run: "r", tail }));
  const page = { name: pageName("r", 0), version: PAGE_VERSION, value: tail };
  const wait = { names: [ANY_SIGNAL], seen: 0, children: [] };
  await put(queue, "a");
  const sleep = { kind: "retry", delayMs: SLEEP_MS, isFree: true, saved, writes: [page], wait } as const;
  same(await settle(queue, await takeDue(queue, 1), sleep), ["done"], "the sleep");
  await passMs(SLEEP_MS * 1.1);
  const [woken] = await takeDue(queue, 1);
  const { records } = await queue.readRecords({ kind: "named", names: [page.name] });
  same([woken?.saved === saved, records[0]?.value === tail], [true, true], "whether the journal is whole");
  return undefined;
}

/** Some plans of NATS allow 100 subscriptions, and a request may need one. */
const BURST = 120;

async function burst({ open, broker, lastRequest }: Scratch): Promise<Finding> {
  // Requests may have to wait for one of a few connections.
  const { queue } = await open({ requestTimeoutMs: LONG_MS });
  const before = broker.requests;
  await put(queue, "first");
  // The claims and acks afterwards need a few requests.
  const size = broker.requests === before ? BURST : Math.min(BURST, lastRequest - broker.requests - 8);
  const sent = idsOf("a", size);
  // The clean-up must not begin while one of them is in flight.
  for (const result of await Promise.allSettled(sent.map((id) => put(queue, id))))
    if (result.status === "rejected") throw result.reason;
  same(ids(await drain(queue)).sort(), [...sent, "first"].sort(), "the jobs");
  return ok("burst", `${size} simultaneous enqueues arrived once each`);
}
