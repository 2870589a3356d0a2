// needs: redis, nats
/** A Worker on the free plan erases a customer, with 50 requests in each invocation. */
import { expect, test } from "bun:test";
import { sized } from "../../support/sized.ts";
import { startOn, startWorker } from "./hosts.ts";
import { PROOF_MS, prove, untilComplete } from "./proof.ts";

/** Each returns the work of one invocation. */
const WAYS = {
  "without a cursor": (worker) => () => worker.erase("north"),
  "through the route"({ workerd }) {
    let cursor: string | undefined;
    return async () => {
      const headers = { "content-type": "application/json" };
      const body = JSON.stringify({ key: "north", cursor });
      const page = await workerd.json("/v1/erase", { method: "POST", headers, body });
      cursor = page.cursor;
      return { ...page, isIncomplete: page.isIncomplete || cursor !== undefined };
    };
  },
  "with every second invocation cut short"({ workerd, erase }) {
    let cuts = 0;
    return async () => {
      await workerd.setRules({ requests: 1 + ((cuts++ * 7) % 30) });
      const response = await workerd.fetch("/erase/north");
      const result = response.ok ? await response.json() : { isIncomplete: true };
      await workerd.setRules({ requests: 50 });
      // Even a short invocation can finish the erase. Another call would then start it again.
      return result.isIncomplete ? erase("north") : result;
    };
  },
};

const ALL = ["Durable Objects", "Redis", "NATS"].flatMap((name) =>
  Object.keys(WAYS).map((way) => [name, way]),
);
const SAMPLE = [
  ["Durable Objects", "with every second invocation cut short"],
  ["Redis", "through the route"],
];

test.each(sized(SAMPLE, ALL))(
  "%s, %s",
  async (name, way) => {
    await using host = name === "Durable Objects" ? undefined : await startOn(name);
    await using worker = await startWorker(host?.bindings);
    const invoke = WAYS[way](worker);
    const withinPlan = async () => {
      const result = await invoke();
      const records = await worker.workerd.records();
      expect(records.filter(({ kind, refused }) => kind === "fetch" && refused > 0)).toEqual([]);
      return result;
    };
    await prove(host ?? worker, async () => {
      await worker.workerd.setRules({ requests: 50, connections: 6 });
      await untilComplete(withinPlan, 300);
      await worker.workerd.setRules({ requests: null, connections: null });
    });
  },
  PROOF_MS,
);
