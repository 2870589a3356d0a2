/** Searches for plain jobs that move meanwhile, on a real nats-server. */
import { describe, expect, test } from "bun:test";
import { ACK, DEAD, idsOf, job, put, RETRY, settle, take } from "../../../adapters/conformance/steps.ts";
import type { BrokerQueue } from "../../../src/broker.ts";
import { atEveryMoment, interrupted } from "../../support/nats_races.ts";
import { natsWorkers } from "../../support/nats_workers.ts";
import { sized } from "../../support/sized.ts";

type Queue = Required<BrokerQueue>;

const delayed = (id: string) => job(id, { delayMs: 600_000 });
const find = (queue: Queue) => queue.find("a");
const retry = async (queue: Queue) => settle(queue, await take(queue), RETRY);
const kill = async (queue: Queue) => settle(queue, await take(queue), DEAD);
const redrive = (queue: Queue) => queue.redrive({ limit: 1 });

describe.each(sized(["2.10"], ["2.10", "newest"]))("a search on nats-server %s", (version) => {
  const nats = natsWorkers({ version });

  test("finds and signals a job that is retried before each of its requests", async () => {
    const worker = await nats.open("retried");
    await put(worker, "a");
    const found = await interrupted(nats, "retried", find, () => retry(worker));
    expect(found.result).toMatchObject({ id: "a", body: "a" });
    const signal = (queue: Queue) => queue.signal("a", "go", "1");
    expect((await interrupted(nats, "retried", signal, () => retry(worker))).result).toBe("delivered");
  });

  test.each([2, 7])("finds a job that slips behind new ones %d times", async (times) => {
    const worker = await nats.open(`busy-${times}`);
    await put(worker, "a");
    let left = times;
    let knowsTheEnd = false;
    const findReady = (queue: Queue) => queue.find("a", ["ready"]);
    const { result } = await interrupted(nats, worker.name, findReady, async (request, text) => {
      if (knowsTheEnd && left-- > 0) {
        await put(worker, ...idsOf(`new-${request}-`, 400).map(delayed));
        await retry(worker);
      }
      knowsTheEnd = text.includes("STREAM.INFO.EDDY_JOBS");
    });
    expect(result).toMatchObject({ id: "a" });
  });

  test.each(["dies", "is redriven"])("finds a job that %s at any moment", (event) =>
    atEveryMoment<unknown, unknown>(nats, async (worker) => {
      await put(worker, "a", delayed("other"));
      if (event === "is redriven") await kill(worker);
      return {
        first: find,
        second: event === "dies" ? kill : redrive,
        check: async (found) => expect(found).toMatchObject({ id: "a" }),
      };
    }),
  );

  test.each([1, 6])("finds a job that is in the other stream %d times", async (times) => {
    const worker = await nats.open(`dodging-${times}`);
    await put(worker, "a", delayed("other"));
    await kill(worker);
    let left = times;
    let isDead = true;
    const { result } = await interrupted(nats, worker.name, find, async (_, text) => {
      if (!text.includes(isDead ? "EDDY_DEAD" : "EDDY_JOBS") || (isDead && left-- <= 0)) return;
      await (isDead ? redrive(worker) : kill(worker));
      isDead = !isDead;
    });
    expect(result).toMatchObject({ id: "a" });
  });

  test("for an unknown id ends although the queue never rests", async () => {
    const worker = await nats.open("restless");
    await put(worker, "first");
    const { result } = await interrupted(nats, "restless", find, async (request) => {
      await put(worker, `next-${request}`);
      await settle(worker, await take(worker, 1), ACK);
    });
    expect(result).toBeUndefined();
  });
});
