/** Tests that code outside the loop cannot write to its state. tests/core/types.test.ts compiles this. */
import { expectTypeOf, test } from "bun:test";
import type { PreparedDrain } from "../../../src/loop/drain.ts";
import type { Loop } from "../../../src/loop/loop.ts";
import type { Runner } from "../../../src/loop/runner.ts";
import type { ActiveCall } from "../../../src/worker/active_call.ts";

test("all that the loop hands out is read-only", () => {
  const write = (
    loop: Loop,
    consumer: ReturnType<Loop["add"]>,
    [queue]: Parameters<Parameters<Loop["add"]>[0]["createRunner"]>,
    [job]: Parameters<Required<Runner>["onJobGone"]>,
    [request]: Parameters<Required<Runner>["send"]>,
    call: ActiveCall,
    { budget, createDrain }: PreparedDrain,
  ) => {
    // @ts-expect-error: a field
    queue.stoppedTaking = "requests";
    // @ts-expect-error: a field
    queue.pollAt = 0;
    // @ts-expect-error: a field
    queue.deferredClaimAt = 0;
    // @ts-expect-error: a field of the worker
    queue.worker.phase = "stopping";
    // @ts-expect-error: a list
    queue.waiting.pop();
    // @ts-expect-error: a map
    queue.saves.clear();
    // @ts-expect-error: a chain
    queue.calls.clear();
    // @ts-expect-error: a record in a list
    queue.leases[0]!.deadline = 0;
    // @ts-expect-error: a step of the loop's own
    queue.claimSize.noteClaim(1, 1, 1);
    // @ts-expect-error: a queue of the loop
    loop.state.queues[0]!.takenJobs = 0;
    // @ts-expect-error: a list of the loop
    loop.brokerQueues.pop();
    // @ts-expect-error: the state behind a consumer
    consumer.state.takenJobs = 0;
    // @ts-expect-error: a job
    job.needsPerson = true;
    // @ts-expect-error: a job's lease
    job.lease.isLost = true;
    // @ts-expect-error: the loop's part of a runner's call
    call.isOver = true;
    // @ts-expect-error: a call's job
    call.held[0]!.isOver = true;
    // @ts-expect-error: a request
    request.followedBy = "mail";
    // @ts-expect-error: a verdict's job
    request.verdicts[0]!.job.isOver = true;
    // @ts-expect-error: a part of the budget
    budget.requests.setAside = 0;
    // @ts-expect-error: a hidden part
    budget.whole.hadErrors = true;
    // @ts-expect-error: a returned part
    budget.costsOf(queue).needsWholeBudget = true;
    // @ts-expect-error: a step of the drain's own
    budget.time.extendTo(0);
    // @ts-expect-error: a view is no state
    budget.onHandlerStart(queue, call);
    // @ts-expect-error: the drain
    createDrain(loop).failure = undefined;

    queue.skip([job]);
    return [
      queue.pollAt,
      queue.deferredClaimAt,
      job.lease.deadline,
      request.deadline,
      budget.requests.setAside,
    ];
  };
  expectTypeOf(write).returns.toEqualTypeOf<number[]>();
});
