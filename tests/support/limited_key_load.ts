/** Raises and lowers the limit of one key among 1,000, while workers are busy with all of them. */
import { wrapQueue } from "../../adapters/kit/wrap_queue.ts";
import { bunPlatform } from "../../runtimes/platform/bun.ts";
import type { Broker, ClaimReply } from "../../src/broker.ts";
import * as today from "../upgrades/stored/today.ts";
import { until } from "./until.ts";

export const [LOW, HIGH, KEYS] = [2, 20, 1_000];

interface Member {
  readonly eddy: typeof today;
  readonly platform: today.Platform;
  readonly broker: Broker;
}

/** Runs three workers. `older` joins them after the first raise, as a deploy would. */
export async function changeLimitUnderLoad(connect: () => Broker, rounds: number, older?: Member) {
  const platform = bunPlatform();
  const members: Member[] = [1, 2, 3].map(() => ({ eddy: today, platform, broker: connect() }));
  const producing = connect();
  const producer = new today.Producer({ broker: producing, platform, requestTimeoutMs: 30_000 });
  const work = today.queue<number>("limited-work");
  const report = { enqueued: 0, peak: 0, beyondLimit: 0, afterLowering: 0, claimedBefore: 0, olderRan: 0 };
  const [ran, keys] = [new Set<number>(), new Set<string | undefined>()];
  /** Counts the lowerings. Each job of the big key notes the count from when its claim was sent. */
  let lowerings = 0;
  const claimedIn = new Map<string, number>();
  let [running, isRaised, isFull, isFeeding] = [0, false, false, true];
  let full = Promise.withResolvers<void>();

  async function runBig(id: string) {
    running += 1;
    report.peak = Math.max(report.peak, running);
    const isNew = claimedIn.get(id) === lowerings;
    if (running > (isRaised || !isNew ? HIGH : LOW)) report.beyondLimit += 1;
    if (!isRaised && lowerings > 0) report[isNew ? "afterLowering" : "claimedBefore"] += 1;
    isFull ||= running >= HIGH;
    if (isFull) full.resolve();
    if (isRaised) await full.promise;
    await Bun.sleep(isFeeding ? 10 : 0);
    running -= 1;
  }

  function start(member: Member) {
    const { eddy, broker, platform } = member;
    const queueOf = broker.queue.bind(broker);
    const note = (sentIn: number, reply?: ClaimReply) => {
      for (const { id } of reply?.deliveries ?? []) claimedIn.set(id, sentIn);
    };
    broker.queue = (...args) =>
      wrapQueue(queueOf(...args), (queue) => ({
        async claim(request) {
          const [sentIn, reply] = [lowerings, await queue.claim(request)];
          note(sentIn, reply);
          return reply;
        },
        async exchange(request) {
          const [sentIn, reply] = [lowerings, await queue.exchange(request)];
          note(sentIn, reply.claimed);
          return reply;
        },
      }));
    const handler = eddy.queue<number>(work.name).handle(
      async (job) => {
        await (job.key === "big" ? runBig(job.id) : Bun.sleep(1));
        if (member === older) report.olderRan += 1;
        keys.add(job.key);
        ran.add(job.body);
      },
      { concurrency: 24, lease: 120_000, limits: { perKey: { running: LOW } } },
    );
    return eddy.startWorker(eddy.defineWorker({ queues: [handler], log() {} }), { broker, platform });
  }

  let small = 0;
  const put = (count: number, keyOf: () => string) =>
    producer.enqueueMany(
      work,
      Array.from({ length: count }, () => ({ body: report.enqueued++, key: keyOf() })),
    );
  /** Keeps jobs of the small keys in the queue. Their backlog stays short, so the big key gets many turns. */
  async function feed() {
    while (isFeeding) {
      const from = report.enqueued;
      await put(50, () => `small-${small++ % (KEYS - 1)}`);
      await until("a small job has run", () => ran.has(from));
    }
  }

  const workers = await Promise.all(members.map(start));
  const feeding = feed();
  try {
    for (let round = 0; round < rounds; round += 1) {
      await put(200, () => "big");
      [isRaised, isFull, full] = [true, false, Promise.withResolvers()];
      await producer.limitKey(work, "big", { running: HIGH });
      if (older && round === 0) workers.push(await start(older));
      await until("the big key is at its limit", () => isFull);
      await producer.limitKey(work, "big", { running: LOW });
      [isRaised, lowerings] = [false, lowerings + 1];
      const before = report.afterLowering;
      await until("the big key goes on", () => report.afterLowering >= before + 20);
    }
    await until("each key has run", () => keys.size === KEYS && (!older || report.olderRan > 0));
    isFeeding = false;
    await feeding;
    await until("all jobs have run", () => ran.size === report.enqueued);
    for (const worker of workers) await worker.stop();
    const { ready, delayed, running: held, failed } = await producer.counts(work);
    return { ...report, left: ready + delayed + held + failed, limits: await producer.limitedKeys(work) };
  } finally {
    isFeeding = false;
    full.resolve();
    await feeding;
    for (const worker of workers) await worker.stop();
    for (const broker of [producing, ...members.map((one) => one.broker)]) await broker.close();
  }
}
