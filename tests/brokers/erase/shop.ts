/**
 * An app whose customers have every kind of work. All that it stores for one has a marker, such as
 * `NORTH_failed_error`. Runs on every runtime.
 *
 * @module
 */
import { PermanentError, queue } from "../../../src/mod.ts";
import { schedules } from "../../../src/schedules/mod.ts";

export const marker = (key, kind, part) => `${key.toUpperCase()}_${kind}_${part}!`;
export const bodyOf = (key, kind, more = {}) => ({ key, kind, text: marker(key, kind, "body"), ...more });
export const optionsOf = (key, kind) => ({
  id: `${key}-${kind}`,
  key,
  headers: { note: marker(key, kind, "header") },
});
const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

export function createShop() {
  /** The customers whose work no longer waits or fails. */
  const released = new Set();
  /** The work that has reached its end, and the refunds, as `KEY KIND`. */
  const ended = [];
  /** The running jobs that would stop if their signal were aborted. */
  const abortable = new Set();
  const shop = { released, ended, abortable, jobs: undefined };

  async function untilReleased(key, signal) {
    while (!released.has(key)) await pause(20).then(() => signal?.throwIfAborted());
  }

  /** Waits or fails as `does` says. */
  async function behave(job, { key, kind, does }) {
    if (does === "runs") {
      const own = { key };
      abortable.add(own);
      await untilReleased(key, job.signal).finally(() => abortable.delete(own));
    }
    if (does === "ignoresSignal") await untilReleased(key);
    if (does === "retries" && !released.has(key)) throw new Error(marker(key, kind, "error"));
    if (does === "fails" && !released.has(key)) throw new PermanentError(marker(key, kind, "error"));
  }

  async function work(job) {
    const { key, kind, does } = job.body;
    if (kind !== "streamed") job.progress(marker(key, kind, "progress"));
    if (kind !== "progressed") job.write(marker(key, kind, "stream"));
    job.note(marker(key, kind, "note"));
    if (does === "chains" && !released.has(key)) return job.enqueue(tasks, job.body, { key, delay: 200 });
    if (does === "followsUp") {
      await job.enqueue(mails, bodyOf(key, "followUp"), optionsOf(key, "followUp"));
      await job.enqueue(tasks, bodyOf(key, "lateFollowUp"), {
        ...optionsOf(key, "lateFollowUp"),
        delay: "1h",
      });
    }
    await behave(job, job.body);
    ended.push(`${key} ${kind}`);
    return marker(key, kind, "result");
  }

  async function alert(job) {
    const { key, kind, alertDoes } = job.body.body;
    await behave(job, { key, kind: `${kind}Alert`, does: alertDoes });
    return marker(key, `${kind}Alert`, "result");
  }

  async function flow(run) {
    const { key, kind, does, child } = run.body;
    const mark = (part) => marker(key, kind, part);
    const refund = () => shop.jobs.enqueue(mails, bodyOf(key, `${kind}Refund`), { key });
    await run.step(mark("name"), () => mark("step"), { undo: run.body.isCharged ? refund : undefined });
    run.progress(mark("progress"));
    run.log.info(mark("log"));
    await run.step("write", () => run.write(mark("stream")));
    for (let page = 0; page < (run.body.pages ?? 0); page++)
      await run.step("large", () => {
        run.write(`${mark("longStream")} `.repeat(250));
        return `${mark("page")} `.repeat(400);
      });
    if (child)
      await run.invoke("child", child.isRun ? parts : child.isKept ? mails : tasks, child, child.options);
    if (does === "continues") return run.continue({ ...run.body, ...run.body.next, text: mark("nextBody") });
    if (does === "blocks") await untilReleased(key, AbortSignal.timeout(60_000));
    if (does === "sleeps") await run.sleep("sleep", "1h");
    if (does === "waits") await run.waitFor("go");
    if (does === "receives") for (const name of ["first", "second"]) await run.receive(name);
    await run.step("behave", (step) => behave(step, run.body));
    await run.step("end", () => void ended.push(`${key} ${kind}`));
    return mark("result");
  }

  const patient = { concurrency: 20, backoff: () => "1h" };
  const kept = { ...patient, keepDone: { for: "1h" } };
  const alerts = queue("alerts").handle(alert, kept);
  // This queue is paused, so its jobs and alerts stay ready.
  const backlog = queue("backlog").handle((job) => ("error" in job.body ? alert(job) : work(job)));
  const mails = queue("mails").handle(work, kept);
  const tasks = queue("tasks").handle(work, { ...patient, onFailure: backlog });
  const edits = queue("edits").handle(work, { ...patient, limits: { perKey: { ordered: true } } });
  const files = queue("files", { codec: "bytes" }).handle(() => {}, kept);
  const orders = queue("orders").workflow(flow, patient);
  const parts = queue("parts").workflow(flow, patient);
  const visits = queue("visits").workflow(flow, { keepDone: { for: "1s" } });

  const queues = { alerts, backlog, mails, tasks, edits, files, orders, parts, visits };
  const options = { queues: Object.values(queues), onFailure: alerts, schedules: schedules(), log() {} };
  return Object.assign(shop, queues, { options });
}
