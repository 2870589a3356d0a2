/**
 * A worker's link is cut at one of its writes, while a run awaits a child, a signal wakes a run, or an ordered key
 * passes its turn on. Another worker finishes the work. CI cuts at a sample of the writes.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, EnqueueError, queue } from "../../../runtimes/app/mod.ts";
import { NatsCluster } from "../../support/nats_cluster.ts";
import { startNats } from "../../support/nats_server.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";

const STRIDE = sized(9, 1);
/** So many cuts wait for their leases together. */
const AT_ONCE = 6;
const OPTIONS = { lease: "5s", maxAttempts: 10 };
const PATIENT = { timeout: "90s" };
const WRITE = /HPUB eddy\.(?!\S*clock)|PUB \$JS\.ACK|PUB \S+MSG\.DELETE/g;

/** Repeats a call until it returns something other than false. A short lease makes requests time out early. */
function patiently(what: string, call: () => Promise<unknown>): Promise<void> {
  return until(what, async () => {
    try {
      return (await call()) !== false;
    } catch (error) {
      if (error.code === "broker-failed" || error instanceof EnqueueError) return false;
      throw error;
    }
  });
}

/** Passes on so many writes, also from the middle of a frame, and then nothing. */
class CutLink {
  writesLeft = Infinity;
  isCut = false;

  readonly openWebSocket = (url: string): WebSocket => {
    if (this.isCut) throw new Error("The link is cut");
    const socket = new WebSocket(url);
    const send = socket.send.bind(socket);
    socket.send = (data) => {
      if (this.isCut) return;
      const bytes = Buffer.from(data);
      const writes = [...bytes.toString("latin1").matchAll(WRITE)];
      const lost = writes[this.writesLeft];
      this.writesLeft -= writes.length;
      send(bytes.subarray(0, lost?.index));
      this.isCut = lost !== undefined;
      if (this.isCut) socket.close();
    };
    return socket;
  };
}

/** `act` gets the app whose link is cut, and one whose link stays. The other functions get the latter. */
const STORIES = {
  "a child"(name: string) {
    const child = queue(`${name}-child`).workflow(async (run) => run.body + 1, OPTIONS);
    const parent = queue(name).workflow(async (run) => 2 * (await run.invoke("child", child, 1)), OPTIONS);
    const states = async (jobs) => (await jobs.list({})).runs.map(({ state }) => state).join();
    return {
      queues: [parent, child],
      act: (_, jobs) => jobs.enqueue(parent, 0, { id: "p" }),
      isOver: async (jobs) => (await states(jobs)) === "done,done",
      check: async (jobs) => expect(await jobs.result(parent, "p", PATIENT)).toBe(4),
    };
  },

  "a signal"(name: string) {
    const waiter = queue(name).workflow((run) => run.waitFor("go", { timeout: "1h" }), OPTIONS);
    return {
      queues: [waiter],
      async prepare(jobs) {
        await jobs.enqueue(waiter, 0, { id: "w" });
        await until("the run waits", async () => (await jobs.find(waiter, "w"))?.state === "delayed");
      },
      // A caller whose call has failed repeats it.
      act: (cut, jobs) => cut.signal(waiter, "w", "go", 7).catch(() => jobs.signal(waiter, "w", "go", 7)),
      isOver: async (jobs) => (await jobs.list({})).runs[0]?.state === "done",
      check: async (jobs) => expect(await jobs.result(waiter, "w", PATIENT)).toBe(7),
    };
  },

  "an ordered key"(name: string) {
    const ran: number[] = [];
    const limits = { perKey: { ordered: true } };
    const ordered = queue(name).handle(({ body }) => void ran.push(body), {
      ...OPTIONS,
      concurrency: 2,
      limits,
    });
    const all = [0, 1, 2, 3].map((body) => ({ body, id: `job-${body}`, key: "ada" }));
    return {
      queues: [ordered],
      act: (_, jobs) => jobs.enqueueMany(ordered, all),
      isOver: () => ran.includes(3),
      check() {
        expect([...new Set(ran)]).toEqual([0, 1, 2, 3]);
        expect(ran).toEqual(ran.toSorted());
      },
    };
  },
};

describe.each([
  ["one server", startNats],
  ["a cluster", () => NatsCluster.start()],
])("on %s", (where, start) => {
  let server: { url?: string; urls?: string[]; stop(): Promise<void> };
  beforeAll(async () => {
    server = await start();
  }, 120_000);
  afterAll(() => server.stop(), 120_000);

  /** Returns false if the story has ended before that many writes. */
  async function cutAfter(writes: number, story): Promise<boolean> {
    const { queues, prepare, act, isOver, check } = story;
    const link = new CutLink();
    const appOf = (options) => {
      const broker = () => new NatsBroker({ url: server.urls ?? server.url, ...options });
      return createJobs({ broker, queues, log() {}, onError() {} });
    };
    const [cut, jobs] = [appOf({ openWebSocket: link.openWebSocket }), appOf({})];
    const isEmpty = async () =>
      (await Promise.all(queues.map((one) => jobs.counts(one)))).every(
        ({ ready, delayed, running, failed }) => ready + delayed + running + failed === 0,
      );
    const hasEnded = async () => (await isOver(jobs)) && (await isEmpty());
    try {
      await patiently("the worker runs", () => cut.start());
      await patiently("the story is prepared", async () => prepare?.(jobs));
      link.writesLeft = writes;
      await patiently("the story has begun", () => act(cut, jobs));
      await patiently("the link is cut or the work is done", async () => link.isCut || (await hasEnded()));
      if (link.isCut) await patiently("the other worker runs", () => jobs.start());
      await patiently(`the work is done after a cut at write ${writes}`, hasEnded);
      await patiently("the result is read", async () => check(jobs));
      return link.isCut;
    } finally {
      await Promise.all([cut.close().catch(() => {}), jobs.close()]);
    }
  }

  test.each(Object.keys(STORIES))(
    "%s",
    async (name) => {
      const cuts: boolean[] = [];
      while (!cuts.includes(false)) {
        const some = Array.from({ length: AT_ONCE }, (_, n) => (cuts.length + n) * STRIDE + (STRIDE >> 1));
        const queueName = (writes) => `${name.replaceAll(" ", "-")}-${writes}`;
        cuts.push(...(await Promise.all(some.map((at) => cutAfter(at, STORIES[name](queueName(at)))))));
      }
      if (process.env.VERBOSE) console.log(`${where}, ${name}: ${cuts.filter(Boolean).length} cuts`);
      expect(cuts[0]).toBe(true);
    },
    1_200_000,
  );
});
