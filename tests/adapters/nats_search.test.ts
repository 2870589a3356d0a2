/** Searches for plain jobs that move meanwhile, on a real nats-server. */
import { describe, expect, test } from "bun:test";
import { ACK, DEAD, idsOf, job, put, RETRY, settle, take } from "../../conformance/steps.ts";
import { gated } from "../support/nats_tap.ts";
import { natsWorkers } from "../support/nats_workers.ts";

describe.each(["2.9", "newest"] as const)("a search on nats-server %s", (version) => {
  const nats = natsWorkers({ version });

  /** Opens a queue on which `meanwhile` runs before each request. It gets the request's number and text. */
  async function searcher(name: string, meanwhile: (request: number, text: string) => Promise<unknown>) {
    let requests: number | undefined;
    const openWebSocket = gated(async (text) => {
      if (requests !== undefined && text.includes("PUB ")) await meanwhile(requests++, text);
    });
    const opened = await nats.open(name, {}, { openWebSocket });
    return async <T>(search: (queue: typeof opened) => Promise<T>) => {
      requests = 0;
      try {
        return { result: await search(opened), requests };
      } finally {
        requests = undefined;
      }
    };
  }

  test("finds and signals a job that is retried before each of its requests", async () => {
    const worker = await nats.open("retried");
    await put(worker, "a");
    const search = await searcher("retried", async () => settle(worker, await take(worker), RETRY));
    expect((await search((queue) => queue.find("a"))).result).toMatchObject({ id: "a", body: "a" });
    expect((await search((queue) => queue.signal("a", "go", "1"))).result).toBe("delivered");
  });

  test.each([2, 7])("finds a job that slips behind new ones %d times", async (times) => {
    const name = `busy-${times}`;
    const worker = await nats.open(name);
    await put(worker, "a");
    let left = times;
    let knowsTheEnd = false;
    const search = await searcher(name, async (request, text) => {
      if (knowsTheEnd && left-- > 0) {
        await put(worker, ...idsOf(`new-${request}-`, 400).map((id) => job(id, { delayMs: 600_000 })));
        await settle(worker, await take(worker), RETRY);
      }
      knowsTheEnd = text.includes("STREAM.INFO.EDDY_JOBS");
    });
    expect((await search((queue) => queue.find("a", ["ready"]))).result).toMatchObject({ id: "a" });
  });

  test.each(["dies", "is redriven"])("finds a job that %s at any moment", async (event) => {
    for (let moment = 0, requests = 1; moment < requests; moment += 1) {
      const name = `${event.replace(" ", "-")}-${moment}`;
      const worker = await nats.open(name);
      await put(worker, "a", job("other", { delayMs: 600_000 }));
      const kill = async () => settle(worker, await take(worker), DEAD);
      if (event === "is redriven") await kill();
      const search = await searcher(name, async (request) => {
        if (request === moment) await (event === "dies" ? kill() : worker.redrive({ limit: 1 }));
      });
      const found = await search((queue) => queue.find("a"));
      expect([moment, found.result?.id]).toEqual([moment, "a"]);
      ({ requests } = found);
    }
  });

  test("for an unknown id ends although the queue never rests", async () => {
    const worker = await nats.open("restless");
    await put(worker, "first");
    const search = await searcher("restless", async (request) => {
      await put(worker, `next-${request}`);
      await settle(worker, await take(worker, 1), ACK);
    });
    expect((await search((queue) => queue.find("unknown"))).result).toBeUndefined();
  });
});
