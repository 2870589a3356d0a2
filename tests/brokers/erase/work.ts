/**
 * Gives a customer of the shop every kind of work, and finishes it. Runs on every runtime.
 *
 * @module
 */
import { jobFor } from "../../../src/mod.ts";
import { every } from "../../../src/schedules/mod.ts";
import { bodyOf, marker, optionsOf } from "./shop.ts";

async function waitUntil(what, isMet) {
  for (const endsAt = Date.now() + 120_000; !(await isMet());) {
    if (Date.now() > endsAt) throw new Error(`Timed out waiting until ${what}`);
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

function toolsFor(shop, key) {
  const { jobs, orders } = shop;
  const idOf = (kind) => `${key}-${kind}`;
  const reaches = (queue, kind, state) =>
    waitUntil(`${idOf(kind)} is ${state}`, async () => {
      const job = await jobs.find(queue, idOf(kind));
      const hasSaved = !["held", "running"].includes(state) || job?.progress !== undefined;
      return hasSaved && (job?.run?.status ?? job?.state) === state;
    });
  const add = async (queue, kind, state, body = {}, options = {}) => {
    await jobs.enqueue(queue, bodyOf(key, kind, body), { ...optionsOf(key, kind), ...options });
    await reaches(queue, kind, state);
  };
  const run = (kind, state, body = {}, options = {}) =>
    add(orders, kind, state, body, { tags: [marker(key, kind, "tag")], ...options });
  return { idOf, reaches, add, run };
}

/** Each of these is started with and without a key. The parent's state follows. */
const CHILDREN = {
  DoneJob: [{ isKept: true }, "done"],
  ProgressedJob: [{}, "done"],
  RetryingJob: [{ does: "retries" }, "waiting"],
  FailedJob: [{ does: "fails", isKept: true }, "failed"],
  DoneRun: [{ isRun: true, pages: 3 }, "done"],
  WaitingRun: [{ isRun: true, does: "runs", pages: 3, isCharged: true }, "waiting"],
  FailedRun: [{ isRun: true, does: "fails" }, "failed"],
};

async function addWork(shop, key) {
  const { jobs, backlog, mails, tasks, edits, files, orders, visits, ended } = shop;
  const { idOf, reaches, add, run } = toolsFor(shop, key);
  const later = { delay: "1h" };
  const member = (kind, body = {}, options = {}) => ({ body: bodyOf(key, kind, body), key, ...options });
  const group = (kind, members) =>
    jobs.enqueueMany(tasks, members, {
      whenDone: jobFor(mails, bodyOf(key, kind), optionsOf(key, kind)),
      ...(kind !== "heldUpFinal" && { id: `${idOf(kind)}-group` }),
    });
  const bytes = (kind) => Uint8Array.of(255, ...new TextEncoder().encode(marker(key, kind, "body")));
  const inTurn = async (...steps) => {
    for (const step of steps) await step();
  };
  const parent = (kind, child, state, body = {}) => run(kind, state, { child, ...body });
  const children = Object.entries(CHILDREN).flatMap(([name, [body, state]]) => [
    () => parent(`keyed${name}Parent`, bodyOf(key, `keyed${name}`, { ...body, options: { key } }), state),
    () => parent(`bare${name}Parent`, bodyOf(key, `bare${name}`, body), state),
  ]);
  const doneRun = (kind, body = {}) => bodyOf(key, kind, { isRun: true, ...body });

  await jobs.pauseQueue(backlog);
  const starts = [
    () => add(backlog, "ready", "ready"),
    () => add(backlog, "inLine", "ready"),
    () => jobs.enqueue(backlog, bodyOf(key, "withoutId"), { key }),
    () => add(mails, "delayed", "delayed", {}, later),
    () => add(mails, "running", "held", { does: "runs" }),
    () => add(tasks, "stubborn", "held", { does: "ignoresSignal" }),
    () => add(mails, "retrying", "delayed", { does: "retries" }),
    () => add(mails, "failed", "dead", { does: "fails" }),
    () => add(mails, "done", "done"),
    () => add(mails, "cancelled", "delayed", {}, later).then(() => jobs.cancel(mails, idOf("cancelled"))),
    () => add(tasks, "progressed", "done"),
    () => add(tasks, "streamed", "done"),
    () => jobs.enqueue(tasks, bodyOf(key, "chained", { does: "chains" }), { key }),
    () => jobs.enqueue(files, bytes("doneBytes"), { key }),
    () => jobs.enqueue(files, bytes("delayedBytes"), { key, ...later }),
    () =>
      inTurn(
        () => add(mails, "signalled", "delayed", {}, later),
        () => jobs.signal(mails, idOf("signalled"), "go", marker(key, "signalled", "signal")),
      ),
    () =>
      inTurn(
        () => add(tasks, "followed", "done", { does: "followsUp" }),
        () => reaches(mails, "followUp", "done"),
      ),
    () =>
      inTurn(
        () => add(edits, "debounced", "delayed", { kind: "replaced" }, { unique: "latest", ...later }),
        () => add(edits, "debounced", "delayed", {}, { unique: "latest", ...later }),
        () => add(edits, "firstInOrder", "delayed", { does: "retries" }),
        () => add(edits, "secondInOrder", "ready"),
      ),
    () => add(tasks, "withWaitingAlert", "dead", { does: "fails" }),
    () => add(mails, "withRunningAlert", "dead", { does: "fails", alertDoes: "runs" }),
    () => add(mails, "withRetryingAlert", "dead", { does: "fails", alertDoes: "retries" }),
    () => add(mails, "withFailedAlert", "dead", { does: "fails", alertDoes: "fails" }),
    () => group("doneFinal", [member("doneMember")]).then(() => reaches(mails, "doneFinal", "done")),
    () => group("openFinal", [member("earlyMember"), member("lateMember", {}, later)]),
    () => group("heldUpFinal", [member("failedMember", { does: "fails" })]),

    () => run("delayedRun", "delayed", {}, later),
    () => run("runningRun", "running", { does: "runs", pages: 3, isCharged: true }),
    () => run("sleepingRun", "sleeping", { does: "sleeps", isCharged: true }),
    () => run("retryingRun", "retrying", { does: "retries" }),
    () => run("failedRun", "failed", { does: "fails", pages: 3 }),
    () => run("blockedRun", "blocked", { does: "blocks" }),
    () => run("doneRun", "done", { pages: 3 }),
    () => run("continuedRun", "sleeping", { does: "continues", pages: 3, next: { does: "sleeps" } }),
    () =>
      inTurn(
        () => run("waitingRun", "waiting", { does: "waits", pages: 3 }),
        () => jobs.signal(orders, idOf("waitingRun"), "other", marker(key, "waitingRun", "signal")),
      ),
    () =>
      inTurn(
        () => run("signalledRun", "waiting", { does: "waits" }),
        () => jobs.signal(orders, idOf("signalledRun"), "go", marker(key, "signalledRun", "signal")),
        () => reaches(orders, "signalledRun", "done"),
      ),
    () =>
      inTurn(
        () => run("inbox", "waiting", { does: "receives" }),
        () => jobs.send(orders, idOf("inbox"), "first", marker(key, "inbox", "message")),
        () => jobs.send(orders, idOf("inbox"), "unread", marker(key, "inbox", "unreadMessage")),
      ),
    () => {
      const start = { body: bodyOf(key, "chat", { does: "receives" }), key, again: true };
      return jobs.send(orders, idOf("chat"), "first", marker(key, "chat", "message"), { start });
    },
    () =>
      jobs.for(key).send(orders, idOf("future"), "first", marker(key, "future", "message"), { keep: "1h" }),
    () =>
      inTurn(
        () => run("pausedRun", "sleeping", { does: "sleeps", isCharged: true }),
        () => jobs.pause(orders, idOf("pausedRun")),
        () => reaches(orders, "pausedRun", "paused"),
      ),
    () =>
      inTurn(
        () => run("cancelledRun", "sleeping", { does: "sleeps", pages: 3 }),
        () => jobs.cancel(orders, idOf("cancelledRun")),
        () => reaches(orders, "cancelledRun", "cancelled"),
      ),
    () =>
      inTurn(
        () => run("restartedRun", "done", { pages: 3, child: doneRun("restartedChild") }),
        () => jobs.restart(orders, idOf("restartedRun")),
        () =>
          waitUntil("it ends again", () => ended.filter((one) => one === `${key} restartedRun`).length > 1),
      ),
    () =>
      inTurn(
        () => jobs.enqueue(visits, bodyOf(key, "expiredRun", { pages: 3 }), optionsOf(key, "expiredRun")),
        () => waitUntil("it has ended", () => ended.includes(`${key} expiredRun`)),
        () => reaches(visits, "expiredRun", undefined),
      ),
    ...children,
    () => parent("grandparent", doneRun("middle", { child: doneRun("grandchild") }), "done"),
    () => parent("sleepingParent", doneRun("childOfSleeping"), "sleeping", { does: "sleeps" }),
    () =>
      parent("continuedParent", doneRun("childOfContinued"), "done", {
        does: "continues",
        next: { does: null, child: null },
      }),

    () => jobs.schedules.set(every(idOf("often"), "1s", mails, bodyOf(key, "often"), { key })),
    () => jobs.schedules.set(every(idOf("yearly"), "365 days", orders, bodyOf(key, "yearly"), { key })),
    () => jobs.limitKey(mails, key, { rate: { jobs: 1_000, per: "1s" } }),
    () => jobs.pauseKey(backlog, key),
  ];
  await Promise.all(starts.map((start) => start()));
  await waitUntil("the schedule has run", () => ended.includes(`${key} often`));
}

/** Lets all of a customer's work end. Resolves once no job of anyone is unfinished or has failed. */
async function finishWork(shop, key) {
  const { jobs, backlog, mails, orders, released } = shop;
  const { idOf } = toolsFor(shop, key);
  released.add(key);
  await jobs.schedules.remove(mails, idOf("often"));
  await jobs.resumeQueue(backlog);
  await jobs.resumeKey(backlog, key);
  await jobs.signal(orders, idOf("waitingRun"), "go");
  await jobs.for(key).enqueue(orders, bodyOf(key, "future", { does: "receives" }), { id: idOf("future") });
  for (const kind of ["inbox", "chat", "future"]) await jobs.send(orders, idOf(kind), "second", "");
  await jobs.bulk("resume", { key, state: "paused" });
  await jobs.delete(orders, idOf("blockedRun"));
  await waitUntil("all queues are empty", async () => {
    let left = 0;
    for (const queue of shop.options.queues) {
      const { ready, delayed, running, failed } = await jobs.counts(queue);
      left += ready + delayed + running + failed;
      if (failed > 0) await jobs.redrive(queue);
      for (const { id } of (await jobs.peek(queue, { state: "delayed" })).jobs) await jobs.runNow(queue, id);
    }
    return left === 0;
  });
}

/** Returns what a test does with the shop, also from outside a Worker. */
export function actionsOf(shop) {
  return {
    addWork: (key) => addWork(shop, key),
    finishWork: (key) => finishWork(shop, key),
    async release(key) {
      // On NATS, the abort comes with the next renewal, which may be after the erase has ended.
      await waitUntil("the handlers are aborted", () => ![...shop.abortable].some((one) => one.key === key));
      shop.released.add(key);
    },
    /** Pauses the work that keeps adding results: the schedule and the chain. */
    async pauseRepeats(key) {
      await shop.jobs.schedules.pause(shop.mails, `${key}-often`);
      await shop.jobs.pauseKey(shop.tasks, key);
    },
    resumeChain: (key) => shop.jobs.resumeKey(shop.tasks, key),
    ended: async () => shop.ended,
    erase: (key) => shop.jobs.erase({ key }),
    settings: async () => {
      const { jobs, mails, orders, backlog } = shop;
      const schedules = [...(await jobs.schedules.list(mails)), ...(await jobs.schedules.list(orders))];
      const keys = [...(await jobs.limitedKeys(mails)), ...(await jobs.pausedKeys(backlog))];
      return [...schedules.map(({ name }) => name), ...keys.map(({ key }) => key)];
    },
  };
}
