/** Gives the busy app about two minutes of work, times a scale, and returns its figures. */
import { until } from "../../support/until.ts";
import { busyShare, largestBurst, mostAtOnce, uneven, waitsMs } from "./call_figures.ts";
import { type App, deploy, type Setup } from "./deploy.ts";
import type { Call } from "./service.ts";

/** The mails' rate is not scaled. Jitter could put two of its periods into a longer window than this. */
const BURST_WINDOW_MS = 500;
const MAILS_AT_ONCE = 6;
const EVENTS = 1_000;
const WEBHOOKS = { large: 30, ada: 3, bob: 3 };

/** Enqueues the work as it becomes due. Returns how many calls each queue must make for it. */
async function produce(app: App, scale: number, callsAtOnce: number): Promise<Record<string, number>> {
  const seconds = (count: number) => count * 1_000 * scale;
  const calls = { summaries: 0, webhooks: 0, mails: MAILS_AT_ONCE, reports: 2, orders: 0, events: 0 };
  const repeat = async (everyMs: number, work: (round: number) => Promise<unknown>) => {
    for (let round = 1; round * everyMs < seconds(85); round++)
      await Promise.all([work(round), Bun.sleep(everyMs)]);
  };
  const body = (queue: keyof typeof calls, ms: number, sendsMail = false) => {
    if (sendsMail) calls.mails += 1;
    return { name: calls[queue]++, ms, sendsMail };
  };

  await app.enqueue("summaries", 17 * callsAtOnce, (n) =>
    body("summaries", seconds(uneven(n, 2, 10)), n % (4 * callsAtOnce) === 0),
  );
  await app.enqueue("events", EVENTS, (n) => body("events", seconds(uneven(n, 0.05, 0.15))));
  await Bun.sleep(seconds(5));
  await Promise.all([
    repeat(2_000, (round) => app.enqueue("mails", round === 3 ? MAILS_AT_ONCE : 1, () => body("mails", 20))),
    repeat(seconds(40), async () => {
      const webhook = (n: number) => body("webhooks", seconds(uneven(n, 0.05, 0.55)), n === 10);
      for (const [key, count] of Object.entries(WEBHOOKS)) await app.enqueue("webhooks", count, webhook, key);
    }),
    repeat(seconds(20), () => app.enqueue("orders", 1, () => body("orders", seconds(0.2)))),
  ]);
  return { ...calls, orders: 3 * calls.orders };
}

/** Returns the most slow calls that ended while one mail waited, although the rate allowed it. */
function mostEndedBeforeMail(mails: readonly Call[], slow: readonly Call[]): number {
  const counts = mails.map(({ dueAt, startedAt }, n) => {
    const allowedAt = Math.max(dueAt, (mails[n - 2]?.startedAt ?? 0) + 1_000);
    return slow.filter(({ endedAt }) => allowedAt < endedAt && endedAt <= startedAt).length;
  });
  return Math.max(0, ...counts);
}

function missedOccurrences(calls: readonly Call[], from: number, to: number, everyMs: number): number {
  const times = new Set(calls.map(({ dueAt }) => dueAt).filter((at) => from < at && at <= to));
  return Math.floor(to / everyMs) - Math.floor(from / everyMs) - times.size;
}

/** @param scale multiplies the app's times. It is a multiple of 0.1, since schedules take whole seconds. */
export async function runBusyApp(setup: Setup, scale: number) {
  await using app = await deploy("busy_worker.ts", setup, { scale });
  const { callsOf, repeated } = app.service;
  // The call of a batch names all of its jobs.
  const effectsOf = (queue: string) => callsOf(queue).flatMap(({ name }) => name.split(","));

  // The long job keeps the first cron going until the backlog comes.
  await app.enqueue("reports", 1, () => ({ name: "long" }));
  await app.enqueue("mails", MAILS_AT_ONCE, (name) => ({ name, ms: 20 }));
  void app.cron();
  using _crons = setInterval(app.cron, 60_000 * scale);
  await until("the first mails are sent", () => callsOf("mails").length >= MAILS_AT_ONCE);

  const busyFrom = Date.now();
  const hasAllSlots = setup.runner === "worker" || "objects" in (setup.options ?? {});
  const expected = Object.entries(await produce(app, scale, hasAllSlots ? 20 : 5));
  const busyUntil = Date.now() + 15_000 * scale;
  const missingOf = ([queue, count]: [string, number]) => count - new Set(effectsOf(queue)).size;
  const isOver = async () => {
    await Bun.sleep(500);
    if (callsOf("reports").length < 2 || !callsOf("occurrences").some(({ dueAt }) => dueAt > busyUntil))
      return false;
    for (const [queue] of expected) if (queue !== "reports" && (await app.left(queue)) > 0) return false;
    return true;
  };
  // The figures show what is missing after a timeout.
  const errors = await until("the work is done", isOver).then(
    () => [],
    (error) => [String(error)],
  );

  const [mails, summaries] = [callsOf("mails"), callsOf("summaries")];
  const queues = [...expected.map(([queue]) => queue), "occurrences"];
  const busyCallsOf = (queue: string) => callsOf(queue).slice(queue === "mails" ? MAILS_AT_ONCE : 0);
  return {
    failures: [...errors, ...(await app.failures()), ...app.advice()],
    repeatedEffects: repeated() + effectsOf("events").length - new Set(effectsOf("events")).size,
    missingEffects: expected.map(missingOf).reduce((sum, count) => sum + count),
    missedOccurrences: missedOccurrences(callsOf("occurrences"), busyFrom, busyUntil, 10_000 * scale),
    longestWaitMs: Object.fromEntries(
      queues.map((queue) => [queue, Math.max(...waitsMs(busyCallsOf(queue)))]),
    ),
    busyShare: {
      summaries: busyShare(summaries, 20),
      webhooks: busyShare(callsOf("webhooks"), 10),
      events: busyShare([...callsOf("lookups"), ...callsOf("events")], 4),
    },
    slowCallsAtOnce: mostAtOnce(summaries),
    slowCallsBeforeMail: mostEndedBeforeMail(mails, summaries),
    mailBurst: {
      alone: largestBurst(mails.slice(0, MAILS_AT_ONCE), BURST_WINDOW_MS),
      beside: largestBurst(mails.slice(MAILS_AT_ONCE), BURST_WINDOW_MS),
    },
  };
}
