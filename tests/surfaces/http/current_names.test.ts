// needs: nothing
/** Errors speak of options as the user wrote them, and inputs take what Eddy returns. */
import { expect, test } from "bun:test";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { every } from "../../../src/schedules/mod.ts";

const mails = queue("mails");
let apps = 0;

function appOf(options = {}) {
  const name = `flow${apps++}`;
  const flow = queue(name).workflow(() => Promise.reject(new Error("no")), { maxAttempts: 1 });
  const jobs = createJobs({ queues: [flow], broker: "memory:", log: () => {}, ...options });
  const route = jobs.dashboard({ authorize: () => true });
  const ask = async (path: string, body?: object, headers = {}) => {
    const init = body && { method: "POST", body: JSON.stringify(body) };
    const all = { "content-type": "application/json", ...headers };
    return (await route(new Request(`http://localhost/v1/${path}`, { ...init, headers: all }))).json();
  };
  return { jobs, flow, ask, [Symbol.asyncDispose]: () => jobs.close() };
}

const handling = (options) => createJobs({ queues: [mails.handle(() => {}, options)] });
const messageOf = (call) => Promise.try(call).then(String, ({ message }) => message);

test("an unknown option leads to the names of durations, each of which is accepted", async () => {
  await using app = appOf();
  const { jobs, flow, ask } = app;
  const calls = [
    (given) => jobs.enqueue(mails, 1, given),
    (given) => jobs.result(flow, "a", { signal: AbortSignal.abort(), ...given }),
    (given) => jobs.pauseQueue(mails, given),
    (given) => jobs.pauseKey(mails, "a", given),
    (given) => jobs.drain({ budget: given }),
    (given) => jobs.drainInBackground(given),
    (given) => queue("a", given),
    (given) => every("a", "1h", mails, 1, given),
    (given) => createJobs({ queues: [flow], ...given }),
    handling,
    (given) => handling({ backoff: given }),
    (given) => handling({ keepDone: given }),
    (given) => handling({ limits: { rate: given } }),
    async (given) => (await ask("drain", given)).error,
    async (given) => (await ask(`queues/${flow.name}/pause`, given)).error,
  ];
  const inMilliseconds =
    /^(delay|maxDelay|expires|timeout|lease|grace|dedupeWindow|maxWait|for|per|base|max)Ms$/;
  for (const call of calls) {
    const names = (await messageOf(() => call({ zzzzz: 1 }))).split("Use one of ")[1].split(", ");
    expect(names.filter((name) => inMilliseconds.test(name))).toEqual([]);
    for (const name of names)
      expect(await messageOf(() => call({ [name]: Symbol() }))).not.toContain("Unknown option");
  }
});

test("an error shows a duration by its name, as it was given", async () => {
  await using app = appOf();
  const { jobs, flow, ask } = app;
  const cases = [
    [() => jobs.enqueue(mails, 1, { expires: "0s" }), 'Invalid expires "0s"'],
    [() => jobs.enqueue(mails, 1, { delay: "1h", maxDelay: "5s" }), 'Invalid maxDelay "5s"'],
    [() => jobs.enqueue(mails, 1, { delayMS: 5 }), 'Did you mean "delay"?'],
    [() => handling({ lease: "5ms" }), 'Invalid lease "5ms"'],
    [() => handling({ backoff: { base: "1m", max: "5s" } }), 'Invalid backoff.max "5s"'],
    [() => handling({ limits: { rate: { jobs: 1 } } }), "Missing limits.rate.per "],
    [() => handling({ limits: { rate: { jobs: 1, per: "0s" } } }), 'Invalid limits.rate.per "0s"'],
    [() => jobs.drain({ budget: { maxTime: "0s" } }), 'Invalid budget.maxTime "0s"'],
    [async () => (await ask("drain", { maxMs: "10s" })).error, "For a duration, use maxTime"],
    [async () => (await ask("drain", { maxMs: 5, maxTime: "10s" })).error, "maxTime or maxMs, not both"],
    [async () => (await ask(`queues/${flow.name}/jobs/a/result?timeout=1h`)).error, "Invalid timeout:"],
    [
      async () => (await ask(`queues/${flow.name}/jobs`, {}, { "eddy-expires": "0s" })).error,
      "Invalid eddy-expires:",
    ],
  ];
  for (const [call, text] of cases) expect(await messageOf(call)).toContain(text);
});

test("a drain's budget takes durations", async () => {
  await using app = appOf();
  await app.jobs.enqueue(app.flow, {});
  expect(await app.jobs.drain({ budget: { maxTime: "1ms" } })).toMatchObject({ stopped: "time" });
  await app.jobs.drain({ budget: { maxTime: "2m", maxWait: "0s" } });
  expect(await app.jobs.counts(app.flow)).toMatchObject({ failed: 1 });
});

test("both names of a state are accepted", async () => {
  await using app = appOf();
  const { jobs, flow, ask } = app;
  for (const state of ["dead", "failed"] as const) {
    await jobs.enqueue(flow, {});
    await jobs.drain();
    const found = [
      (await jobs.peek(flow, { state })).jobs,
      (await jobs.list({ state })).runs,
      (await ask(`queues/${flow.name}/${state}`)).jobs,
      (await ask(`runs?state=${state}`)).runs,
    ];
    expect(found.map(([one]) => one.state)).toEqual(["dead", "failed", "dead", "failed"]);
    expect(await jobs.bulk("resume", { state })).toMatchObject({ changed: 1 });
    await jobs.drain();
    expect(await ask("runs/resume", { state })).toMatchObject({ changed: 1 });
    await jobs.drain();
    expect(await ask(`queues/${flow.name}/clear`, { states: [state] })).toMatchObject({ cleared: 1 });
    expect(await jobs.clear(flow, { state })).toBe(0);
  }
  for (const state of ["held", "running"] as const) {
    expect(await jobs.peek(flow, { state })).toEqual({ jobs: [] });
    expect(await jobs.list({ state })).toEqual({ runs: [] });
    expect(await ask(`queues/${flow.name}/${state}`)).toMatchObject({ state: "held", jobs: [] });
  }
});
