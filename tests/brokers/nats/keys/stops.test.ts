/**
 * Stops a producer or a worker after each request that changes something. Another worker must then run all
 * accepted jobs within the limits, and afterwards get every place of the key and the queue.
 */
import { describe, expect, test } from "bun:test";
import { type Job, queue } from "../../../../runtimes/app/mod.ts";
import type { QueueRules } from "../../../../src/broker.ts";
import { eventually } from "../../../support/eventually.ts";
import { type NatsFixture, natsForFile } from "../../../support/nats_fixture.ts";
import { sized } from "../../../support/sized.ts";
import { type App, appOn, insist, untilEmpty } from "./apps.ts";
import { judge, LIMITS, notedAttempt, notingLeases, type WorkerNote } from "./judge.ts";

const CHANGE = /^H?PUB (eddy\.(?!\S*clock)|\$JS\.ACK|\S+MSG\.DELETE|\S+STREAM\.PURGE)/gm;
const key = "a";
/** The number of the jobs that prove at the end that all places are free. */
const PROBE = 100;

/** One queue, with a client that stops and one that does not. A job's body is its number. */
class Scene {
  readonly queue;
  readonly healthy: App;
  readonly done = new Set<number>();
  readonly mayBeDead = new Set<number>();
  readonly notes: WorkerNote[] = [];
  /** The changes that the victim may still send. */
  #left = Infinity;
  readonly #stopped = Promise.withResolvers<void>();
  readonly #apps: App[] = [];
  readonly #nats: NatsFixture;
  readonly #limits: QueueRules;
  readonly #changes: number;

  constructor(nats: NatsFixture, limits: QueueRules, changes: number) {
    this.#nats = nats;
    this.#limits = limits;
    this.#changes = changes;
    this.queue = queue<number>(nats.name());
    this.healthy = this.app("healthy");
  }

  get hasStopped() {
    return this.#left < 0;
  }

  app(role: "healthy" | "victim", handle?: (job: Job<number>) => unknown, concurrency = 1): App {
    const note = (one: WorkerNote) => this.notes.push(one);
    const broker = this.#nats.connect(role === "victim" ? { openWebSocket: this.#openWebSocket } : {});
    const handler = queue<number>(this.queue.name).handle(
      async (job) => {
        using _ = notedAttempt(job, note);
        await handle?.(job);
      },
      { limits: this.#limits, concurrency, lease: 1_500, maxAttempts: 100, settleWithinMs: 0 },
    );
    const app = appOn(
      notingLeases(broker, (_, one) => note(one)),
      ...(handle ? [handler] : []),
    );
    this.#apps.push(app);
    return app;
  }

  /** Sends a frame only up to the first change too many. */
  readonly #openWebSocket = (url: string) => {
    if (this.hasStopped) throw new Error("This client has stopped");
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    socket.send = (data) => {
      if (this.hasStopped) return;
      const frame = Buffer.from(data as Uint8Array<ArrayBuffer>);
      const cut = [...frame.toString("latin1").matchAll(CHANGE)].find(() => --this.#left < 0);
      if (cut === undefined) return send(frame);
      // The server closes the connection at an unknown command, after it has read all before that.
      send(Buffer.concat([frame.subarray(0, cut.index), Buffer.from("STOP\r\n")]));
      socket.addEventListener("close", () => this.#stopped.resolve());
    };
    return socket;
  };

  /** Resolves when the victim has done this, or has stopped. */
  async untilStop(act: () => Promise<unknown>) {
    this.#left = this.#changes;
    const acting = act().catch((error) => (this.hasStopped ? this.#stopped.promise : Promise.reject(error)));
    await Promise.race([acting, this.#stopped.promise]);
    if (!this.hasStopped) this.#left = Infinity;
  }

  put(numbers: number[], app = this.healthy) {
    return app.enqueueMany(
      this.queue,
      numbers.map((body) => ({ body, key, id: `job-${body}` })),
    );
  }

  /** Runs a worker that takes one job. */
  async runOne(role: "healthy" | "victim", handle: (job: Job<number>) => unknown) {
    let hasRun = false;
    const app = this.app(role, (job) => {
      hasRun = true;
      return handle(job);
    });
    const isOver = () => hasRun || (role === "victim" && this.hasStopped);
    while (!isOver()) await insist(async () => isOver() || app.drain({ budget: { maxJobs: 1, maxWait: 0 } }));
  }

  async recover(accepted: number[]) {
    const { perKey, running = 4 } = this.#limits;
    const places = perKey?.ordered ? 1 : (perKey?.running ?? running);
    const full = Promise.withResolvers<void>();
    let [probes, peak] = [0, 0];
    const handle = async ({ body }: Job<number>) => {
      if (body !== PROBE) return Bun.sleep(5).then(() => this.done.add(body));
      peak = Math.max(peak, ++probes);
      if (peak >= places) full.resolve();
      await Promise.race([full.promise, Bun.sleep(3_000)]);
      probes -= 1;
    };
    const worker = this.app("healthy", handle, 5);
    await insist(() => worker.start());
    await eventually(
      async () => {
        for (const number of this.mayBeDead)
          if ((await this.healthy.find(this.queue, `job-${number}`))?.state === "dead") this.done.add(number);
        return { missing: accepted.filter((number) => !this.done.has(number)) };
      },
      ({ missing }) => missing.length === 0,
    );
    await untilEmpty(this.healthy, this.queue.name);
    // A probe that has lost its lease runs alone. A leaked place would be missing in every round.
    await eventually(
      async () => {
        await this.healthy.enqueueMany(this.queue, Array(places + 1).fill({ body: PROBE, key }));
        await untilEmpty(this.healthy, this.queue.name);
        return { peak };
      },
      () => peak >= places,
    );
    expect(judge(this.notes, this.#limits).faults).toEqual([]);
  }

  async close() {
    await Promise.allSettled(this.#apps.map((app) => app.close()));
  }
}

/** Returns the jobs that must run in the end. */
type Story = (scene: Scene) => Promise<number[]>;

function verdict(handle: (job: Job<number>, scene: Scene) => unknown): Story {
  return async (scene) => {
    await scene.put([1, 2, 3]);
    await scene.untilStop(() => scene.runOne("victim", (job) => handle(job, scene)));
    return [1, 2, 3];
  };
}

function uniqueEnqueue(unique: "latest" | "untilStarted"): Story {
  return async (scene) => {
    const enqueue = (app: App, body: number) => app.enqueue(scene.queue, body, { id: "same", key, unique });
    if (unique === "latest") await enqueue(scene.healthy, 1);
    await scene.untilStop(() => enqueue(scene.app("victim"), 2));
    const { duplicate } = await enqueue(scene.healthy, 3);
    return [duplicate && unique === "untilStarted" ? 2 : 3];
  };
}

const STORIES: Record<string, Story> = {
  async enqueue(scene) {
    await scene.untilStop(() => scene.put([1, 2], scene.app("victim")));
    return scene.hasStopped ? [] : [1, 2];
  },
  async "enqueue before another"(scene) {
    await scene.untilStop(() => scene.put([1], scene.app("victim")));
    await scene.put([2]);
    return [2];
  },
  ack: verdict((job, { done }) => done.add(job.body)),
  retry: verdict((job) => job.retry({ delay: 0 })),
  "retry with a delay": verdict((job) => job.retry({ delay: 50 })),
  async release(scene) {
    await scene.put([1, 2, 3]);
    const started = Promise.withResolvers<void>();
    const app = scene.app("victim", ({ signal }) => {
      started.resolve();
      return new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
    });
    await scene.untilStop(async () => {
      await insist(async () => scene.hasStopped || app.start());
      await started.promise;
      await app.close();
    });
    return [1, 2, 3];
  },
  "dead letter": verdict((job, { mayBeDead }) => mayBeDead.add(job.body) && job.deadLetter("no")),
  async "due job"(scene) {
    await scene.healthy.enqueue(scene.queue, 1, { key, delay: 1 });
    await scene.untilStop(() => scene.runOne("victim", (job) => scene.done.add(job.body)));
    return [1];
  },
  async redrive(scene) {
    await scene.put([1]);
    const worker = scene.app("healthy", (job) => job.deadLetter("no"));
    await eventually(
      () => insist(() => worker.drain()).then(() => scene.healthy.counts(scene.queue)),
      ({ failed, ready, running }) => failed > 0 && ready + running === 0,
    );
    await scene.untilStop(() => scene.app("victim").redrive(scene.queue));
    if (scene.hasStopped) await scene.healthy.redrive(scene.queue);
    return [1];
  },
  async "cancel of a ready job"(scene) {
    await scene.put([1, 2, 3]);
    await scene.untilStop(() => scene.app("victim").cancel(scene.queue, "job-1"));
    return [2, 3];
  },
  async "cancel of a running job"(scene) {
    await scene.put([1, 2, 3]);
    await scene.runOne("healthy", async ({ id, body }) => {
      scene.done.add(body);
      await scene.untilStop(() => scene.app("victim").cancel(scene.queue, id));
    });
    return [2, 3];
  },
  "end of a cancelled job": verdict(({ id, body }, scene) => {
    scene.done.add(body);
    return scene.healthy.cancel(scene.queue, id);
  }),
  latest: uniqueEnqueue("latest"),
  untilStarted: uniqueEnqueue("untilStarted"),
  async reminder(scene) {
    const remind = (app: App, body: number) => app.enqueue(scene.queue, body, { id: "r", delay: "30 days" });
    const victim = scene.app("victim");
    await scene.untilStop(() => remind(victim, 1).then(() => victim.cancel(scene.queue, "r")));
    // The caller repeats the calls that have failed.
    await remind(scene.healthy, 1);
    await scene.healthy.cancel(scene.queue, "r");
    expect(await remind(scene.healthy, 2)).toMatchObject({ duplicate: false });
    await scene.healthy.runNow(scene.queue, "r");
    return [2];
  },
};

/** The short form tells each story under one limit. */
const SHORT: Record<keyof typeof LIMITS, string[]> = {
  ordered: [
    "enqueue",
    "ack",
    "retry with a delay",
    "cancel of a running job",
    "end of a cancelled job",
    "latest",
  ],
  perKey: ["retry", "cancel of a ready job", "redrive", "enqueue before another"],
  unlimited: ["dead letter", "due job", "untilStarted", "reminder"],
  running: ["release"],
};

describe.each([...sized(["2.10"], ["2.10", "newest"])])("nats-server %s", (version) => {
  const nats = natsForFile(undefined, { version });

  test("no job is lost, no key stays stuck, and no place leaks", async () => {
    const faults: string[] = [];
    const recoveries: Promise<unknown>[] = [];
    for (const limit of Object.keys(LIMITS) as (keyof typeof LIMITS)[]) {
      for (const name of sized(SHORT[limit], Object.keys(STORIES))) {
        let changes = 0;
        for (let hasStopped = true; hasStopped; changes += 1) {
          const scene = new Scene(nats, LIMITS[limit], changes);
          const title = `${limit}, ${name}, after ${changes} changes`;
          const telling = STORIES[name]!(scene);
          // The next story begins while this one waits for a lease to expire.
          const recovery = telling.then((accepted) => scene.recover(accepted));
          recoveries.push(
            recovery.catch((error) => faults.push(`${title}: ${error}`)).then(() => scene.close()),
          );
          await Promise.allSettled([telling, recoveries.at(-40)]);
          hasStopped = scene.hasStopped;
        }
      }
    }
    await Promise.all(recoveries);
    console.log(`nats-server ${version}: ${recoveries.length} stories, ${faults.length} faults`);
    expect(faults).toEqual([]);
    expect(recoveries.length).toBeGreaterThan(sized(100, 400));
  }, 1_800_000);
});
