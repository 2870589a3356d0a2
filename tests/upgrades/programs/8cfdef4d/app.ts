/** An app with its own context, alerts, classes and typed signals, its admin page and its test. */
import {
  type ContextRequest,
  createJobs,
  cron,
  type ErrorSite,
  type FailedJob,
  type JobPage,
  type NotUndone,
  type OnError,
  type PeekQuery,
  type QueueCounts,
  queue,
  type RunInvokeOptions,
  type SignalName,
  schedules,
} from "../../../../runtimes/app/mod.ts";
import { testJobs } from "../../../../runtimes/testing.ts";

class Money {
  readonly cents: number;
  constructor(cents: number) {
    this.cents = cents;
  }
}

const REVIEW: SignalName<{ stars: number }> = "review";
const alerts = queue<FailedJob>("alerts").handle(({ body }) => [body.notUndone, body.unreadSignals?.join()], {
  keepDead: { for: "30 days", most: 1_000 },
});
const seats = queue<string>("seats").workflow(async (run) => ({ seat: run.body }));
const booking: RunInvokeOptions<{ seat: string }> = { delay: new Date(0), undo: ({ seat }) => seat.length };

export const trips = queue<string>("trips").workflow(
  async (run) => {
    const price = await run.step("price", ({ signal }) => new Money(signal.aborted ? 0 : 5), {
      undo: (paid: Money) => paid.cents,
      backoff: (attempt) => `${attempt}s`,
    });
    const { seat } = await run.invoke("book", seats, run.body, booking);
    const stars: number | undefined = (await run.waitFor(REVIEW, { timeout: "1d" }))?.stars;
    return { cents: price.cents, seat, stars, hasContext: run.context !== undefined };
  },
  { allowReads: true },
);

const onError: OnError = (error, { kind, step, isFinal }) => console.error(error, kind, step, isFinal);

export const jobs = createJobs({
  queues: [alerts, seats, trips],
  schedules: schedules(cron("daily", "0 3 * * *", trips, "Rome", { start: new Date(0), end: new Date(1) })),
  classes: { Money: { type: Money, encode: String, decode: (text) => new Money(Number(text)) } },
  context: ({ headers }: ContextRequest) => ({ tenant: headers.tenant }),
  headers: () => ({ "X-Tenant": "north" }),
  onError,
  onFailure: alerts,
  wake: async (at) => console.log(at.toISOString()),
});

export async function administer(id: string): Promise<unknown> {
  const query: PeekQuery = { state: "failed", key: "ada", limit: 10 };
  const page: JobPage<string> = await jobs.peek(trips, query);
  const counts: QueueCounts = await jobs.counts(trips);
  await jobs.pauseQueue(trips, { for: "1h" });
  await jobs.redrive(trips, { ids: [id] });
  await jobs.clear(trips, { state: "done" });
  await jobs.resumeQueue(trips);
  await jobs.signal(trips, id, REVIEW, { stars: 5 });
  await jobs.send(trips, id, "note", "Hello", { start: { body: "Rome", again: true } });
  await jobs.drainInBackground({ queues: [trips.name] });
  const left: NotUndone | undefined = (await jobs.list({ notUndone: true })).runs[0]?.notUndone;
  const pending: "cancel" | "pause" | undefined = (await jobs.find(trips, id))?.run?.pending;
  return [page.cursor, counts.running, left, pending, await jobs.schedules.list(trips)];
}

export async function tested(): Promise<number> {
  const test = testJobs(jobs, { now: new Date(0), steps: { price: () => new Money(1) } });
  const { id } = await test.enqueue(trips, "Rome", { delay: new Date(1) });
  await test.run();
  await test.pass("1d");
  return (await test.result(trips, id)).cents;
}

// A new required field would break these fakes.
export const site: ErrorSite = { kind: "store", isFinal: false };
export const request: ContextRequest = { queue: "trips", id: "1", headers: {} };
export const counts: QueueCounts = { ready: 0, delayed: 0, running: 0, failed: 0 };
export const undone: NotUndone = { step: "price", reason: "threw" };
