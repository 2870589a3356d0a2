/** The log lines about failures. */
import { describe, expect, test } from "bun:test";
import { SimulatedPlatform } from "../../../runtimes/simulated.ts";
import { BrokerRefusedError, type EddyEvent, type LogLevel } from "../../../src/mod.ts";
import { FailureLog } from "../../../src/worker/failure_log.ts";

function listening() {
  const platform = new SimulatedPlatform();
  const lines: [LogLevel, string, Record<string, unknown>][] = [];
  const log = new FailureLog(platform, (...line) => lines.push(line));
  return { platform, lines, tell: log.listener, recover: () => log.brokerRecovered("q") };
}

const job = { queue: "q", jobId: "j", leaseId: "l" };

describe("jobs", () => {
  test("each failure is one line", () => {
    const { lines, tell } = listening();
    tell({ type: "finished", ...job, attempt: 1, verdict: "retry", ranMs: 3.4, reason: "timeout" });
    tell({ type: "finished", ...job, attempt: 2, verdict: "dead", ranMs: 3.6, reason: "timeout" });
    tell({ type: "finished", ...job, attempt: 2, verdict: "ack", ranMs: 3 });
    tell({
      type: "finished",
      ...job,
      attempt: 1,
      verdict: "retry",
      ranMs: 3,
      asked: true,
      retryInMs: 60_000,
    });
    tell({ type: "lost", ...job, started: true });
    tell({ type: "blocked", ...job, blockedMs: 40_000.4, leaseMs: 30_000 });
    tell({ type: "abandoned", queue: "q", jobId: "j" });
    tell({ type: "lastChance", queue: "q", jobId: "j" });
    expect(lines).toEqual([
      ["warn", "The job failed and will be tried again", fields({ attempt: 1, ms: 3, error: "timeout" })],
      ["error", "The job is now a dead letter", fields({ attempt: 2, ms: 4, error: "timeout" })],
      ["info", "The handler asked for a retry", fields({ attempt: 1, ms: 3, retryInMs: 60_000 })],
      ["warn", "The lease was lost; the job may run again", fields({ started: true })],
      ["warn", expect.stringContaining("raise lease"), fields({ blockedMs: 40_000, leaseMs: 30_000 })],
      ["warn", expect.stringContaining("ignored its abort signal"), fields({})],
      ["warn", expect.stringContaining("runs alone"), fields({})],
    ]);
  });

  const fields = (more: object) => ({ queue: "q", job: "j", ...more });

  const failedWith = (error: Error): Record<string, unknown> | undefined => {
    const { lines, tell } = listening();
    tell({ type: "finished", ...job, attempt: 1, verdict: "dead", ranMs: 3, reason: "x", error });
    return lines[0]?.[2];
  };

  test("an error is logged with its stack and its causes", () => {
    const error = new Error("no mail", { cause: new TypeError("SMTP 451") });
    expect(failedWith(error)?.stack).toMatch(
      /no mail\n[\s\S]*failure_log\.test\.ts:\d+:\d+[\s\S]*\nCaused by: TypeError: SMTP 451\n[\s\S]*failure_log\.test\.ts:\d+:\d+/,
    );
  });

  test("an error cannot break or flood the log", () => {
    const circular = new Error("x".repeat(5_000));
    circular.cause = circular;
    expect(String(failedWith(circular)?.stack).length).toBe(10_000);
    const hostile = Object.defineProperty(new Error("no"), "stack", {
      get: () => {
        throw new Error("never read me");
      },
    });
    expect(failedWith(hostile)).toEqual(fields({ attempt: 1, ms: 3, error: "x" }));
  });
});

describe("the broker", () => {
  const failed: EddyEvent = {
    type: "brokerError",
    queue: "q",
    verb: "claim",
    error: new Error("refused"),
    retryInMs: 12.7,
  };

  test("a refusal is logged once for all queues", () => {
    const { lines, tell } = listening();
    const error = new BrokerRefusedError("sqlite", "watch", "its file is gone");
    for (const queue of ["q", "r", "s"]) {
      tell({ ...failed, queue, error } as EddyEvent);
      tell({ type: "refused", queue, error });
    }
    expect(lines).toEqual([
      ["error", "The broker refused the worker", { queue: "q", error: "its file is gone" }],
    ]);
  });

  test("a failing broker is logged at once, then every five seconds, and its recovery once", async () => {
    const { platform, lines, tell, recover } = listening();
    for (let n = 0; n < 100; n += 1) {
      tell(failed);
      await platform.pass(100);
    }
    recover();
    recover();
    const line = { queue: "q", verb: "claim", error: "refused", retryInMs: 13 };
    expect(lines).toEqual([
      ["warn", "The broker failed; retrying", line],
      ["warn", "The broker failed; retrying", { ...line, unloggedFailures: 49 }],
      ["info", "The broker works again", { queue: "q" }],
    ]);
  });

  test("a broker that fails and recovers all the time does not fill the log", async () => {
    const { platform, lines, tell, recover } = listening();
    for (let n = 0; n < 500; n += 1) {
      tell(failed);
      recover();
      await platform.pass(20);
    }
    expect(lines.length).toBeLessThanOrEqual(4);
  });
});
