/**
 * Counts the rows that the template `workers` is billed for.
 *
 * @module
 */
import { Deployment, times } from "./deployment.ts";
import type { Figure } from "./figure.ts";
import type { Rows } from "./metered_object.ts";
import type { Body } from "./worker.ts";

/** The gap between jobs that makes a million a month, in milliseconds. */
const BUSY_GAP_MS = 2_600;
/** After this many idle milliseconds, everything that an object remembers has expired. */
const LONG_GAP_MS = 900_000;
/** Real handlers wait for something. */
const WAITS: Body = { ms: 40 };

class ObjectMeter {
  readonly #app: Deployment;
  #ran = 0;

  constructor(app: Deployment) {
    this.#app = app;
  }

  async count(work: () => Promise<unknown>): Promise<Rows> {
    await this.#app.call("/rows");
    await work();
    return await this.#app.call<Rows>("/rows");
  }

  /** Returns the rows per job. Only a second run counts, which includes the deferred deletes of the first. */
  async perJob(rounds: number, size: number, body: Body, gapMs = BUSY_GAP_MS): Promise<Rows> {
    const run = () =>
      times(rounds, async (round) => {
        await this.#app.enqueue(size, { body });
        this.#ran += size;
        const ms = round < rounds - 1 ? gapMs : LONG_GAP_MS;
        await this.#app.expectRuns(`/pass?ran=${this.#ran}&ms=${ms}`, this.#ran);
      });
    await run();
    const { rowsWritten, rowsRead } = await this.count(run);
    return { rowsWritten: rowsWritten / (rounds * size), rowsRead: rowsRead / (rounds * size) };
  }
}

async function jobs(app: Deployment): Promise<Figure[]> {
  const meter = new ObjectMeter(app);
  const figures: Figure[] = [];
  const written = (name: string, { rowsWritten }: Rows, most?: number) =>
    figures.push({ name: `written ${name}`, value: rowsWritten, most });
  const read = (name: string, { rowsRead }: Rows, most?: number) =>
    figures.push({ name: `read ${name}`, value: rowsRead, most });
  written("per job, at 23 a minute", await meter.perJob(20, 1, WAITS), 3);
  written("per job, at four an hour", await meter.perJob(3, 1, WAITS, LONG_GAP_MS));
  written("per job, in batches of 16", await meter.perJob(4, 16, {}), 1.2);
  written("in an idle hour", await meter.count(() => app.call("/pass?ms=3600000")), 0);
  await times(4, () => app.enqueue(500, { body: {}, delayMs: 86_400_000 }));
  read("per dashboard poll, beside 2,000 delayed jobs", await meter.count(() => app.call("/v1/queues")), 60);
  read("per job, beside 2,000 delayed jobs", await meter.perJob(4, 1, WAITS), 60);
  return figures;
}

async function withoutHistory(app: Deployment): Promise<Figure> {
  const { rowsWritten } = await new ObjectMeter(app).perJob(20, 1, WAITS);
  return { name: "written per job, at 23 a minute, without history", value: rowsWritten };
}

async function ticks(app: Deployment): Promise<Figure> {
  await app.call("/minute");
  // The first request stores the schedule.
  await app.call("/health");
  await app.expectRuns("/pass?ms=720000", 12);
  const { rowsWritten } = await new ObjectMeter(app).count(() => app.expectRuns("/pass?ms=600000", 22));
  return { name: "written per job of a schedule", value: rowsWritten / 10 };
}

async function waits(app: Deployment, sleepers: number): Promise<Figure[]> {
  const meter = new ObjectMeter(app);
  const figures: Figure[] = [];
  let ran = 0;
  /** Waits for `now` more jobs to end, and lets the time pass in which `later` more do. */
  const pass = (now: number, later = 0) => {
    ran += now + later;
    return app.expectRuns(`/pass?ran=${ran - later}&ms=${LONG_GAP_MS}`, ran);
  };
  const written = async (name: string, per: number, work: () => Promise<unknown>) => {
    await work();
    const { rowsWritten } = await meter.count(() => times(3, work));
    figures.push({ name: `written per ${name}`, value: rowsWritten / (3 * per) });
  };
  const invoke = (children: number) => app.enqueue(1, { body: { children } }).then(() => pass(children + 1));
  await written("run with five steps", 1, () => app.enqueue(1, { body: { steps: 5 } }).then(() => pass(1)));
  await written("run with a sleep", 1, () =>
    app.enqueue(1, { body: { wait: "sleep" } }).then(() => pass(0, 1)),
  );
  await written("run with a signal", 1, async () => {
    const send = await app.enqueueWaiting();
    await pass(0);
    await send();
    await pass(1);
  });
  await written("run with a child", 1, () => invoke(1));
  await written("child, among 40", 40, () => invoke(40));
  await times(sleepers / 500, () => app.enqueue(500, { body: { wait: "long" } }).then(() => pass(500)));
  // The finished runs expire first, which is part of their own cost.
  await app.call(`/pass?ms=${9 * 86_400_000}`);
  const idle = await meter.count(() => app.call("/pass?ms=86400000"));
  const name = "read or written in an idle day, beside the sleepers";
  return [...figures, { name, value: idle.rowsRead + idle.rowsWritten, most: 0 }];
}

async function order(app: Deployment, name: string, gapMs = LONG_GAP_MS, count = 3): Promise<Figure> {
  const run = async (ran: number) => {
    const send = await app.enqueueWaiting();
    await app.expectRuns(`/pass?ran=${ran}&ms=${gapMs}`, ran);
    await send();
    await app.expectRuns(`/pass?ran=${ran + 1}&ms=${gapMs}`, ran + 1);
  };
  await run(0);
  const { rowsWritten } = await new ObjectMeter(app).count(() => times(count, (index) => run(index + 1)));
  return { name: `written per ${name}`, value: rowsWritten / count };
}

async function list(app: Deployment): Promise<Figure[]> {
  const meter = new ObjectMeter(app);
  const count = 20;
  await times(count, async () => (await app.enqueueWaiting())());
  await app.expectRuns(`/pass?ran=${count}&ms=${LONG_GAP_MS}`, count);
  const expired = await meter.count(() => app.call(`/pass?ms=${9 * 86_400_000}`));
  await times(2, () => app.enqueue(500, { body: {}, delayMs: 86_400_000 }));
  const page = await meter.count(() => app.call("/v1/runs?state=delayed"));
  return [
    { name: "written per order when it expires, among 20", value: expired.rowsWritten / count },
    { name: "read per page of 50 runs, by state", value: page.rowsRead },
  ];
}

export async function objectOrderCosts(): Promise<Figure[]> {
  const figures: Figure[] = [];
  figures.push(
    await Deployment.run("workers", { APP: "workflow" }, (app) => order(app, "order, as a workflow")),
  );
  const busy = (app: Deployment) => order(app, "order, at 23 a minute", BUSY_GAP_MS / 2, 23);
  figures.push(await Deployment.run("workers", { APP: "workflow" }, busy));
  return [...figures, ...(await Deployment.run("workers", { APP: "workflow" }, list))];
}

/** @param sleepers How many runs sleep beside the last figure. A multiple of 500. */
export async function objectTemplateCosts(sleepers: number): Promise<Figure[]> {
  return [
    ...(await Deployment.run("workers", { APP: "one" }, jobs)),
    await Deployment.run("workers", { APP: "unrecorded" }, withoutHistory),
    await Deployment.run("workers", { APP: "tick" }, ticks),
    ...(await Deployment.run("workers", { APP: "waits" }, (app) => waits(app, sleepers))),
    ...(await objectOrderCosts()),
  ];
}
