// needs: redis, nats
/** An app with keys, a workflow, a schedule, a long job and reminders has the same effects on every host. */
import { expect, setDefaultTimeout } from "bun:test";
import { join } from "node:path";
import { until } from "../support/until.ts";
import { testOnEveryHost } from "./every_host.ts";

setDefaultTimeout(240_000);

const REPORT_EVERY_MS = 2_000;
const EVENTS = { ada: [1, 2, 3, 4, 5, 6], bob: [1, 2] };

/** Lists the calls to `/KIND/NAME` by their kind, and how many of each kind were in flight at most. */
function startService() {
  const calls: Record<string, string[]> = {};
  const inFlight: Record<string, number> = {};
  const peaks: Record<string, number> = {};
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    idleTimeout: 0,
    async fetch({ url }) {
      const [, kind, name] = new URL(url).pathname.split("/");
      calls[kind] = [...(calls[kind] ?? []), name];
      inFlight[kind] = (inFlight[kind] ?? 0) + 1;
      peaks[kind] = Math.max(peaks[kind] ?? 0, inFlight[kind]);
      // The first report lasts for three more times of its schedule.
      await Bun.sleep(kind === "report" && calls[kind].length === 1 ? 3.5 * REPORT_EVERY_MS : 200);
      inFlight[kind] -= 1;
      return new Response("ok");
    },
  });
  return { calls, peaks, url: server.url.origin, [Symbol.asyncDispose]: () => server.stop(true) };
}

testOnEveryHost({ file: join(import.meta.dir, "ordinary_app_worker.ts") }, 1, async ({ start }) => {
  await using service = startService();
  const { calls, peaks } = service;
  const host = await start({ SERVICE_URL: service.url });
  const ask = async (method: string, path: string, body?: unknown) => {
    const response = await fetch(host.origin + path, { method, body: JSON.stringify(body) });
    expect(response.status, `${method} ${path}\n${host.output()}`).toBe(200);
    return await response.json();
  };

  await ask("POST", "/archives");
  for (const [customer, events] of Object.entries(EVENTS)) await ask("POST", `/webhooks/${customer}`, events);
  await ask("POST", "/users/ada");
  for (const duplicate of [false, true]) {
    const enqueued = await ask("POST", "/reminders/ada", { text: "cancelled", delay: "3 days" });
    expect(enqueued).toMatchObject({ duplicate });
  }
  expect(await ask("DELETE", "/reminders/ada")).toBe("delayed");
  await ask("POST", "/reminders/ada", { text: "moved", delay: "1s" });

  // So frequent a schedule would keep a drain going.
  let isPaused = false;
  const pausing = until("the second report", () => calls.report?.length >= 2).then(async () => {
    await ask("POST", "/reports/pause");
    isPaused = true;
  });
  const working = until("no job is left", async () => {
    await host.work();
    await Bun.sleep(250);
    if (!isPaused || !calls.archive?.includes("end")) return false;
    return (await ask("GET", "/counts")).flatMap(Object.values).every((count) => count === 0);
  });
  await Promise.all([pausing, working]).catch((cause) => {
    throw new Error(`${JSON.stringify(calls)}\n${host.output()}`, { cause });
  });

  expect(calls, host.output()).toMatchObject({
    mail: ["hello-ada", "tips-ada"],
    reminder: ["moved"],
    archive: ["begin", "end"],
    report: [...new Set(calls.report)],
  });
  for (const [customer, events] of Object.entries(EVENTS)) {
    expect(calls[`webhook-${customer}`].map(Number).sort()).toEqual(events);
    expect(peaks[`webhook-${customer}`]).toBeLessThanOrEqual(2);
  }
  const [first, second] = calls.report.map((id) => Date.parse(id.replace("report@", "")));
  expect(second - first).toBeGreaterThan(REPORT_EVERY_MS);
  expect(peaks.report).toBe(1);
});
