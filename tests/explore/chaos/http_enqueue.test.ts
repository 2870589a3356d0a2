/**
 * Tests enqueueing by HTTP over a faulty network. A client may repeat a request until it gets a response, and
 * each job is in the queue once.
 */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createApp } from "../../../src/http/mod.ts";
import { type HttpFault, HttpProxy, PASS } from "../../support/http_proxy.ts";
import { memoryBroker, platform } from "../../surfaces/http/fixture.ts";

const LINES = 20;

/** True if the first attempt takes effect although its response is lost. */
const FAULTS: readonly (readonly [fault: HttpFault, takesEffect: boolean])[] = [
  [{ kind: "cut" }, false],
  [{ kind: "halfOpen" }, false],
  [{ kind: "status", status: 401 }, false],
  [{ kind: "status", status: 429 }, false],
  [{ kind: "status", status: 500 }, false],
  [{ kind: "status", status: 502 }, false],
  [{ kind: "stall" }, true],
  [{ kind: "loseReply" }, true],
  [{ kind: "truncate" }, true],
];

const app = createApp({ broker: memoryBroker(), platform, requireToken: false });
const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (request) => app.fetch(request) });
let proxy: HttpProxy;
beforeAll(async () => {
  proxy = await HttpProxy.start(`http://127.0.0.1:${server.port}`);
});
afterAll(async () => {
  await proxy.stop();
  await server.stop(true);
});

type Sent = { readonly body: string; readonly headers: Record<string, string> };

/** Returns the response, if it came from Eddy. */
async function send(queue: string, sent: Sent): Promise<Record<string, unknown> | undefined> {
  const init = { method: "POST", ...sent, signal: proxy.timeout() };
  try {
    const answer = await fetch(`${proxy.url}/v1/queues/${queue}/jobs`, init);
    return answer.ok ? ((await answer.json()) as Record<string, unknown>) : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the ids of a queue's jobs, in order. */
async function ids(queue: string): Promise<string[]> {
  const answer = await app.request(`http://127.0.0.1/v1/queues/${queue}/ready?limit=100`);
  const { jobs } = (await answer.json()) as { jobs: { id: string }[] };
  return jobs.map(({ id }) => id);
}

describe("a lost first response", () => {
  for (const [fault, takesEffect] of FAULTS) {
    const name = fault.kind === "status" ? `status-${fault.status}` : fault.kind;

    test(`${name}: one job is in the queue once`, async () => {
      const sent = { body: '"x"', headers: { "eddy-id": "mine" } };
      proxy.script = () => fault;
      expect(await send(`one-${name}`, sent)).toBeUndefined();
      proxy.script = () => PASS;
      expect(await send(`one-${name}`, sent)).toEqual({ id: "mine", duplicate: takesEffect });
      expect(await ids(`one-${name}`)).toEqual(["mine"]);
    });

    test(`${name}: each of many lines is in the queue once`, async () => {
      const sent = {
        body: Array.from({ length: LINES }, (_, n) => `"${n}"\n`).join(""),
        headers: { "eddy-id": "mine", "content-type": "application/x-ndjson" },
      };
      const lines = Array.from({ length: LINES }, (_, n) => `mine.${n + 1}`);
      proxy.script = () => fault;
      expect(await send(`many-${name}`, sent)).toBeUndefined();
      proxy.script = () => PASS;
      const accepted = lines.map((id, n) => ({ line: n + 1, id, duplicate: takesEffect }));
      expect(await send(`many-${name}`, sent)).toEqual({ accepted, rejected: [] });
      expect(await ids(`many-${name}`)).toEqual(lines);
    });
  }
});

test("a request that a proxy repeats adds its jobs once", async () => {
  proxy.script = () => ({ kind: "repeat" });
  const sent = { body: '"a"\n"b"\n', headers: { "eddy-id": "mine", "content-type": "application/x-ndjson" } };
  const answer = await send("repeated", sent);
  proxy.script = () => PASS;
  expect(answer).toMatchObject({ rejected: [] });
  expect(await ids("repeated")).toEqual(["mine.1", "mine.2"]);
});
