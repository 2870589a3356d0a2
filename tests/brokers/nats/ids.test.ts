/** The ids of jobs that have a record last longer than the server remembers them. */
import { describe, expect, test } from "bun:test";
import { headers } from "nats.ws";
import { waitFor } from "../../../adapters/conformance/signal_steps.ts";
import { ACK, DEAD, job, put, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { eventually } from "../../support/eventually.ts";
import { natsWorkers } from "../../support/nats_workers.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";

const SHORT = { dedupeWindowMs: 100 };
const own = (id: string) => job(id, { dedupe: true });
const next = (queue: BrokerQueue) =>
  eventually(
    () => take(queue, 1),
    (got) => got.length > 0,
  );

async function areDuplicates(queue: BrokerQueue, ...ids: string[]) {
  return (await queue.enqueue(crypto.randomUUID(), ids.map(own))).map(({ duplicate }) => duplicate);
}

describe.each(sized(["2.10"], ["2.10", "newest"]))("ids on nats-server %s", (version) => {
  const nats = natsWorkers({ version });

  /** Resolves when the server has forgotten all ids so far. The probe is no job, whose id could last longer. */
  async function passWindow({ name }: BrokerQueue) {
    const probe = headers();
    probe.set("Nats-Msg-Id", crypto.randomUUID());
    const isDuplicate = async () => {
      const options = { headers: probe, timeout: 30_000 };
      return (await nats.operator().nc.request(`eddy.jobs.${name}.state.clock`, "", options)).json()
        .duplicate;
    };
    await isDuplicate();
    await until("the window has passed", async () => !(await isDuplicate()));
  }

  test("a request that is repeated after its job's cancel leaves the id free", async () => {
    const queue = await nats.open(crypto.randomUUID());
    await queue.enqueue("request", [own("a")]);
    expect(await queue.cancel("a")).toBe("ready");
    expect(await queue.enqueue("request", [own("a")])).toMatchObject([{ duplicate: false }]);
    expect(await queue.find("a")).toBeUndefined();
    expect(await areDuplicates(queue, "a")).toEqual([false]);
  });

  test("a waiting job keeps its id until the window after its end", async () => {
    const [producer, worker] = [await nats.open("window", SHORT), await nats.open("window", SHORT)];
    await put(producer, own("waits"), own("dies"));
    await settle(worker, await next(worker), waitFor(["go"]));
    await settle(worker, await next(worker), { ...DEAD, saved: "steps" });
    await passWindow(producer);
    expect(await areDuplicates(producer, "waits")).toEqual([true]);
    await producer.signal("waits", "go", "1");
    const held = await next(worker);
    expect(await areDuplicates(producer, "dies", "waits", "new")).toEqual([false, true, false]);
    await settle(worker, held, ACK);
    await passWindow(producer);
    expect(await areDuplicates(producer, "waits")).toEqual([false]);
  });

  test("it also keeps out a follow-up", async () => {
    const queue = await nats.open("follow", SHORT);
    await put(queue, own("waits"), "first");
    await settle(queue, await next(queue), waitFor(["go"]));
    await passWindow(queue);
    const enqueue = [own("waits"), own("new")].map((one) => ({ queue: queue.name, job: one, ...SHORT }));
    await settle(queue, await next(queue), { kind: "ack", enqueue });
    expect((await queue.peek("ready", 9)).map(({ id }) => id)).toEqual(["new"]);
  });

  test("it keeps its id across a restart of the server", async () => {
    const queue = await nats.open("restart");
    await put(queue, own("waits"));
    await settle(queue, await next(queue), waitFor(["go"]));
    await nats.restart();
    expect(await areDuplicates(await nats.open("restart"), "waits")).toEqual([true]);
  });

  test("clear frees its id", async () => {
    const queue = await nats.open("clear");
    await put(queue, own("waits"));
    await settle(queue, await next(queue), waitFor(["go"]));
    expect(await queue.clear(["delayed"])).toBe(1);
    expect([await areDuplicates(queue, "waits"), await areDuplicates(queue, "waits")]).toEqual([
      [false],
      [true],
    ]);
  });

  test.each([
    ["clear", "steps", true],
    ["cancel", "steps", false],
    ["cancel", undefined, false],
  ])(
    "after a %s of an old dead letter with %p saved, a newer job's window lasts: %p",
    async (verb, saved, lasts) => {
      const name = `newer-${verb}-${saved}`;
      const short = await nats.open(name, SHORT);
      await put(short, own("a"));
      await settle(short, await next(short), { ...DEAD, ...(saved && { saved }) });
      await passWindow(short);
      const queue = await nats.open(name);
      expect(await areDuplicates(queue, "a")).toEqual([false]);
      await settle(queue, await next(queue), ACK);
      expect(await (verb === "clear" ? queue.clear(["dead"]) : queue.cancel("a"))).toBeTruthy();
      expect(await areDuplicates(queue, "a")).toEqual([lasts]);
    },
  );
});
