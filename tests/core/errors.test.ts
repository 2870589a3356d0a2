/** The errors that callers handle: each has a code, and only Eddy's own count as Eddy's. */
import { expect, test } from "bun:test";
import {
  BrokerError,
  BrokerRefusedError,
  EnqueueError,
  type ErrorCode,
  InboxFullError,
  InvalidBodyError,
  InvalidOptionError,
  isEddyError,
  JobCancelledError,
  JobFailedError,
  JobTimeoutError,
  LeaseLostError,
  NotSupportedError,
  PermanentError,
  QueueAbsentError,
  ResultLostError,
  ResultTimeoutError,
  RunRefusedError,
  StepError,
  TooLargeError,
  UnknownJobError,
  WorkerStoppedError,
} from "../../src/mod.ts";

const ERRORS: Record<ErrorCode, Error> = {
  "broker-failed": new BrokerError("redis", "claim", "no"),
  "broker-refused": new BrokerRefusedError("redis", "claim", "no"),
  "enqueue-failed": new EnqueueError("no", 0, 0),
  "inbox-full": new InboxFullError("no"),
  "invalid-body": new InvalidBodyError("q", 0, "no", []),
  "invalid-option": new InvalidOptionError("no"),
  "job-cancelled": new JobCancelledError("id"),
  "job-failed": new JobFailedError("id", undefined),
  "job-timeout": new JobTimeoutError(5),
  "lease-lost": new LeaseLostError("id", "no"),
  "not-supported": new NotSupportedError("no"),
  permanent: new PermanentError("no"),
  "queue-absent": new QueueAbsentError("redis", "open", "no"),
  "result-lost": new ResultLostError("id", "no"),
  "result-timeout": new ResultTimeoutError("id", 5),
  "run-refused": new RunRefusedError("id", "pause", "no"),
  "step-failed": new StepError("charge", { name: "Error", message: "no" }),
  "too-large": new TooLargeError("no"),
  "unknown-job": new UnknownJobError("q", "id"),
  "worker-stopped": new WorkerStoppedError("no"),
};

test("each error has a code and the name of its class", () => {
  for (const [code, error] of Object.entries(ERRORS)) {
    expect(error).toMatchObject({ code, name: error.constructor.name });
    expect(isEddyError(error)).toBe(true);
  }
});

test("other values are not Eddy's errors", () => {
  const unreadable = new Proxy(new Error("no"), {
    get() {
      throw new Error("unreadable");
    },
  });
  const foreign = Object.assign(new Error("no"), { code: "ENOENT" });
  const plain = { code: "invalid-option", message: "no" };
  for (const thrown of [new TypeError("Cannot do it"), foreign, unreadable, plain, undefined, "no"]) {
    expect(isEddyError(thrown)).toBe(false);
  }
});
