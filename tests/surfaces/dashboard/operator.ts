/**
 * An app whose jobs run only when a test drains them, and its dashboard in a browser.
 *
 * @module
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser, HTTPRequest, Page } from "puppeteer-core";
import { createJobs, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { BROKERS, deploy, TOKEN } from "../../hosts/workers/drains_app.ts";
import { openPage, type PageOptions } from "../../support/browser.ts";
import { eventually } from "../../support/eventually.ts";

export const KINDS = ["SQLite", "Redis", "NATS"];
/** Here, a Worker on the free plan serves the dashboard, with Redis. */
export const WORKER = "a Worker";

export const many = (length, make) => Array.from({ length }, (_, n) => make(n));

function sqlite() {
  const folder = mkdtempSync(join(tmpdir(), "eddy-dashboard-"));
  const broker = `sqlite:${join(folder, "jobs.db")}`;
  return { broker, [Symbol.asyncDispose]: async () => rmSync(folder, { recursive: true }) };
}

export async function operate(browser: Browser, kind: string, options = {}) {
  const stack = new AsyncDisposableStack();
  const broker = stack.use(kind === "SQLite" ? sqlite() : await BROKERS[kind === WORKER ? "Redis" : kind]());
  /** The names of the jobs and steps that have succeeded. */
  const effects: string[] = [];
  const service = { isFixed: false, holding: 0, release: Promise.withResolvers<void>() };
  const mails = queue("mails", { dedupeWindow: 0 }).handle(
    async ({ body: { name, error, holds, retries }, signal }) => {
      if (holds) service.holding += 1;
      if (holds) await service.release.promise;
      if (error && !service.isFixed) throw new (retries ? Error : PermanentError)(error);
      if (!signal.aborted) effects.push(name);
    },
    { concurrency: 50, backoff: () => 3_600_000 },
  );
  const runs = queue("runs").workflow(
    async (run) => {
      const { name, signals = [], sleeps = [], undoError } = run.body;
      const undo = () => {
        if (undoError && !service.isFixed) throw new PermanentError(undoError);
        effects.push(`refund ${name}`);
      };
      await run.step("charge", () => {}, { undo });
      for (const signal of signals) await run.waitFor(signal);
      for (const sleep of sleeps) await run.sleep(sleep, "3d");
      await run.step("end", () => void effects.push(name));
    },
    { concurrency: 50 },
  );
  const jobs = createJobs({ broker: broker.broker, queues: [mails, runs], log() {}, ...options });
  stack.defer(() => jobs.close());
  stack.defer(service.release.resolve);

  const worker = kind === WORKER ? stack.use(await deploy(broker, { objects: {} })).workerd : undefined;
  const dashboard = jobs.dashboard({ token: TOKEN });
  const serve = () =>
    stack.use(Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (one) => dashboard(one) }));
  const url = worker ? await worker.url() : serve().url;

  /** Runs all jobs that are ready. */
  const settle = () =>
    eventually(
      async () => {
        await jobs.drain({ budget: { maxWait: 0 } });
        return await Promise.all([jobs.counts(mails), jobs.counts(runs)]);
      },
      (all) => all.every(({ ready, running }) => ready + running === 0),
    );
  return {
    ...{ jobs, mails, runs, effects, service, settle },
    /** Enqueues these jobs, and runs them until they wait or have ended. */
    async add(work, added) {
      for (let from = 0; from < added.length; from += 1_000)
        await jobs.enqueueMany(work, added.slice(from, from + 1_000));
      await settle();
    },
    async open(hash: string, pageOptions: PageOptions = {}) {
      const session = { "eddy-token": TOKEN };
      const { page } = await openPage(browser, new URL(`/#/${hash}`, url).href, { ...pageOptions, session });
      stack.defer(() => page.browserContext().close());
      return page;
    },
    async [Symbol.asyncDispose]() {
      const failed = (await worker?.records())?.filter(({ refused, error }) => refused || error) ?? [];
      await stack.disposeAsync();
      if (failed.length > 0) throw new Error(`The Worker has failed: ${JSON.stringify(failed)}`);
    },
  };
}

/** Passes each request that changes something to `handle`, with its number from 1 on. */
export async function onChanges(page: Page, handle: (request: HTTPRequest, number: number) => unknown) {
  let number = 0;
  await page.setRequestInterception(true);
  page.on("request", (request) =>
    request.method() === "POST" ? handle(request, ++number) : request.continue(),
  );
}

/** Lets the server carry out a request, and loses its response. */
export async function loseResponse(request: HTTPRequest): Promise<void> {
  const headers = { authorization: `Bearer ${TOKEN}` };
  await (await fetch(request.url(), { method: "POST", headers, body: request.postData() })).text();
  await request.abort();
}
