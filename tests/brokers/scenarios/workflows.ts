/**
 * Scenarios for workflows, and for `onFailure`.
 *
 * @module
 */
import { type FailedJob, PermanentError, queue } from "../../../src/mod.ts";
import type { Scenario } from "./scenario.ts";
import { untilIn, untilTrue } from "./waits.ts";

/** Returns a text that differs for each number. */
const textOf = (n: number, length: number) => `${n};`.repeat(length / 2).slice(0, length);

export const WORKFLOW_SCENARIOS: readonly Scenario[] = [
  {
    name: "a parent reads a child's result that is too large for an answer",
    app: () => {
      const reports = queue<number>("run-reports").workflow((run) => textOf(1, run.body));
      const digests = queue("run-digests").workflow(
        async (run) => (await run.invoke("report", reports, 600_000)) === textOf(1, 600_000),
      );
      return {
        queues: [digests, reports],
        start: (producer) => producer.enqueue(digests, null, { id: "D-1" }),
      };
    },
    expected: { recorded: [], results: { "D-1": true } },
  },
  {
    name: "an order retries a step, sleeps, gets a signal, and starts a child beside a running step",
    app: ({ record, echoUrl }) => {
      const labels = queue<string>("run-labels").returns<string>();
      let [isPrinted, isShipped] = [false, false];
      const printer = labels.handle((job) => {
        isPrinted = true;
        return `label for ${job.body}`;
      });
      const orders = queue<string>("run-orders").workflow(async (run) => {
        const payment = await run.step("charge", async ({ attempt, signal }) => {
          record(`charge ${attempt}`);
          if (attempt === 1) throw new Error("down");
          const response = await fetch(echoUrl, { method: "POST", body: "42", signal });
          return { cents: BigInt(await response.text()), at: new Date(7) };
        });
        await run.sleep("cool off", 50);
        const [label] = await Promise.all([
          run.invoke("label", labels, run.body),
          run.step("pack", () => untilTrue(() => isPrinted)),
        ]);
        await run.step("ship", () => {
          record(label);
          isShipped = true;
        });
        const review = await run.waitFor("review", { timeout: "7 days" });
        return [String(payment.cents + 1n), payment.at.getTime(), review];
      });
      return {
        queues: [orders, printer],
        async start(producer) {
          await producer.enqueue(orders, "a book", { id: "O-1" });
          await untilTrue(() => isShipped);
          await producer.signal(orders, "O-1", "review", 5);
        },
      };
    },
    expected: { recorded: ["charge 1", "charge 2", "label for a book"], results: { "O-1": ["43", 7, 5] } },
  },
  {
    name: "a run that fails or is cancelled in a step is undone, and onFailure gets one job",
    app: ({ record }) => {
      const alerts = queue<FailedJob>("trip-alerts");
      let [alerted, isBooking] = [0, false];
      const pager = alerts.handle(({ body: { id, reason, step, error } }) => {
        record([id, reason, step ?? null, error.code ?? null]);
        alerted += 1;
      });
      const trips = queue<"fails" | "hangs">("run-trips").workflow(
        async (run) => {
          for (const name of ["flight", "hotel"])
            await run.step(name, () => `${name} 1`, { undo: (booking) => record(`undo ${booking}`) });
          await run.step("car", async ({ signal }) => {
            if (run.body === "fails") throw Object.assign(new PermanentError("no car"), { code: "SOLD" });
            isBooking = true;
            await untilTrue(() => signal.aborted);
            signal.throwIfAborted();
          });
        },
        { onFailure: alerts },
      );
      return {
        queues: [trips, pager],
        async start(producer) {
          await producer.enqueue(trips, "fails", { id: "T-1" });
          await untilTrue(() => alerted === 1);
          await producer.enqueue(trips, "hangs", { id: "T-2" });
          await untilTrue(() => isBooking);
          await producer.cancel(trips, "T-2");
        },
      };
    },
    expected: {
      recorded: [
        ...["undo hotel 1", "undo flight 1", ["T-1", "failed", "car", "SOLD"]],
        ...["undo hotel 1", "undo flight 1", ["T-2", "cancelled", null, null]],
      ],
      dead: [{ attempts: 1, error: 'Step "car" failed: PermanentError: no car' }],
      results: { "T-2": null },
    },
  },
  {
    name: "a customer's failed runs are found by tag, and resumed together",
    app: ({ record }) => {
      let isFixed = false;
      const invoices = queue<number>("run-invoices").workflow((run) =>
        run.step("invoice", () => {
          if (!isFixed) throw new PermanentError(`no address for ${run.body}`);
          return run.body;
        }),
      );
      return {
        queues: [invoices],
        async start(producer) {
          const list = async (query: object) => (await producer.list({ queue: invoices, ...query })).runs;
          const jobs = [1, 2, 3].map((body) => ({ id: `I-${body}`, body, tags: [`customer:${body % 2}`] }));
          await producer.enqueueMany(invoices, jobs);
          record((await list({ tag: "customer:1" })).map(({ id }) => id));
          for (const { id } of jobs) await untilIn("dead", producer, invoices, id);
          record((await list({ tag: "customer:0" })).map(({ id, step, error }) => [id, step, error]));
          isFixed = true;
          await producer.delete(invoices, "I-2");
          record(await producer.bulk("resume", { queue: invoices, step: "invoice" }));
          record((await list({ state: "failed" })).length);
          await producer.enqueue(invoices, 4, { id: "I-4", tags: ["later"], delay: "5m" });
          record(await producer.bulk("cancel", { queue: invoices, tag: "later" }));
        },
      };
    },
    expected: {
      recorded: [
        ["I-3", "I-1"],
        [["I-2", "invoice", "no address for 2"]],
        { changed: 2, refused: [] },
        0,
        { changed: 1, refused: [] },
      ],
      results: { "I-1": 1, "I-3": 3, "I-4": null },
    },
  },
  {
    name: "a run that another queue's run has enqueued is listed before it begins",
    app: ({ record }) => {
      const reminders = queue("run-reminders").workflow((run) => run.step("send", () => record("reminded")));
      const signups = queue("run-signups").workflow((run) =>
        run.enqueue(reminders, null, { id: "R-1", tags: run.tags, delay: "5m" }),
      );
      return {
        queues: [signups, reminders],
        async start(producer) {
          await producer.enqueue(signups, null, { id: "S-1", tags: ["user:1"] });
          await untilIn("done", producer, signups, "S-1");
          await untilIn("delayed", producer, reminders, "R-1");
          const { runs } = await producer.list({ queue: reminders, tag: "user:1" });
          record(runs.map(({ id, state }) => [id, state]));
          await producer.bulk("cancel", { queue: reminders, tag: "user:1" });
        },
      };
    },
    expected: { recorded: [[["R-1", "delayed"]]], results: { "S-1": "R-1", "R-1": null } },
  },
  {
    name: "onFailure of a plain job gets its body and the error's fields after the last attempt",
    app: ({ record }) => {
      const alerts = queue<FailedJob<string>>("hook-alerts");
      const text = textOf(1, 63_000);
      const hooks = queue("failing-hooks").handle(
        (job) => {
          throw Object.assign(new Error("refused"), { status: 500 + job.attempt });
        },
        { maxAttempts: 2, backoff: { base: 20 }, onFailure: alerts },
      );
      return {
        queues: [
          hooks,
          alerts.handle(({ body }) => record([body.queue, body.id, body.error.status, body.body === text])),
        ],
        start: (producer) => producer.enqueue(hooks, text, { id: "H-1" }),
      };
    },
    expected: { recorded: [["failing-hooks", "H-1", 502, true]], dead: [{ attempts: 2, error: "refused" }] },
  },
  {
    name: "messages are kept, start a run, come in order and once, stop a step, and outlast run.continue",
    app: ({ record }) => {
      let isAnswering = false;
      const talks = queue<number>("run-talks").workflow(async (run) => {
        const note = await run.receive<string>("note");
        await run.step("see", () => record(note));
        run.write(textOf(run.body, 20_000));
        if (run.body < 3) return run.continue(run.body + 1);
        const answer = run.step("answer", ({ signal }) => {
          isAnswering = true;
          return untilTrue(() => signal.aborted);
        });
        return await run.race([answer, run.receive("stop")]);
      });
      return {
        queues: [talks],
        async start(producer) {
          const note = (id: string, options = {}) =>
            producer.send(talks, "T-1", "note", id, { id, ...options });
          const results = [
            await note("kept", { keep: "1h" }),
            await note("first", { start: { body: 0 } }),
            await note("kept"),
            await note("second", { start: { body: 9 } }),
            await note("first"),
            await note("third"),
          ];
          await untilTrue(() => isAnswering);
          await producer.send(talks, "T-1", "stop", results.join());
        },
      };
    },
    expected: {
      recorded: ["kept", "first", "second", "third"],
      results: { "T-1": "kept,started,delivered,delivered,delivered,delivered" },
    },
  },
  {
    name: "a run continues, is restarted after its end, and is deleted, which frees its id",
    app: ({ record }) => {
      let mails = 0;
      const crawls = queue<number>("run-crawls").workflow(async (run) => {
        await run.step("read", () => record(`page ${run.body}`));
        if (run.body < 2) return run.continue(run.body + 1);
        return run.step("mail", () => (mails += 1));
      });
      return {
        queues: [crawls],
        async start(producer) {
          const enqueue = async (page: number) =>
            record((await producer.enqueue(crawls, page, { id: "C-1" })).duplicate ? "taken" : "free");
          await producer.enqueue(crawls, 1, { id: "C-1" });
          await untilTrue(() => mails === 1);
          record(await producer.result(crawls, "C-1"));
          await producer.restart(crawls, "C-1", { from: "mail" });
          await untilTrue(() => mails === 2);
          record(await producer.result(crawls, "C-1"));
          await enqueue(9);
          record(await producer.delete(crawls, "C-1"));
          await producer.enqueue(crawls, 3, { id: "C-1" });
        },
      };
    },
    expected: { recorded: ["page 1", "page 2", 1, 2, "taken", true, "page 3"], results: { "C-1": 3 } },
  },
  {
    name: "a value of 1 MiB comes back after a sleep, and as the run's result",
    app: ({ record }) => {
      const text = textOf(1, 1024 * 1024);
      const videos = queue("run-videos").workflow(async (run) => {
        const video = await run.step("load", () => text);
        await run.sleep("rest", 20);
        return video;
      });
      return {
        queues: [videos],
        async start(producer) {
          const { id } = await producer.enqueue(videos, null);
          await untilIn("done", producer, videos, id);
          record((await producer.result(videos, id)) === text);
          await producer.delete(videos, id);
        },
      };
    },
    expected: { recorded: [true] },
  },
  {
    name: "with allowReads, a run ends when its row is disabled, and fails when its row is gone",
    app: ({ record, echoUrl }) => {
      const rows: Record<string, string> = {};
      const read = async (id: string) =>
        (await fetch(echoUrl, { method: "POST", body: rows[id] ?? "active" })).text();
      const mails = queue<string>("run-guarded").workflow(
        async (run) => {
          const row = await read(run.id);
          if (row === "gone") throw new Error("No such row");
          if (row === "disabled") return row;
          await run.step("mail", () => {
            rows[run.id] = run.body;
            record("mail");
            throw new Error("down");
          });
          return "sent";
        },
        { allowReads: true, maxAttempts: 2, backoff: () => 300 },
      );
      return {
        queues: [mails],
        start: (producer) =>
          producer.enqueueMany(
            mails,
            ["disabled", "gone"].map((id) => ({ id, body: id })),
          ),
      };
    },
    expected: {
      recorded: ["mail", "mail"],
      dead: [{ attempts: 1, error: "No such row" }],
      results: { disabled: "disabled" },
    },
  },
  {
    name: "a branch on run.now() survives its sleep",
    app: ({ record }) => {
      const reminders = queue("run-clocks").workflow(async (run) => {
        const dueAt = (await run.step("plan", () => run.now())) + 300;
        const askedAt = run.now();
        const stored = await run.step("store", () => askedAt);
        if (run.now() < dueAt) await run.sleep("until due", new Date(dueAt));
        await run.sleep("once more", 20);
        await run.step("remind", () => record("remind"));
        return [stored === askedAt, run.now() >= dueAt];
      });
      return { queues: [reminders], start: (producer) => producer.enqueue(reminders, null, { id: "R-1" }) };
    },
    expected: { recorded: ["remind"], results: { "R-1": [true, true] } },
  },
  {
    name: "120 steps in turn run once each",
    app: ({ record }) => {
      let calls = 0;
      const imports = queue("run-imports").workflow(async (run) => {
        let sum = 0;
        for (let row = 0; row < 120; row += 1) sum += await run.step("row", () => (calls += 1));
        await run.step("report", () => record(calls));
        return sum;
      });
      return { queues: [imports], start: (producer) => producer.enqueue(imports, null, { id: "I-1" }) };
    },
    expected: { recorded: [120], results: { "I-1": 7_260 } },
  },
];

/** These take too long for each run of the tests. */
export const LARGE_SCENARIOS: readonly Scenario[] = [
  {
    name: "200 steps of 100 kB, with a sleep after every tenth",
    app: ({ record }) => {
      let calls = 0;
      const agents = queue("run-agents").workflow(async (run) => {
        let whole = 0;
        for (let n = 1; n <= 200; n += 1) {
          const text = await run.step("tool", () => textOf(++calls, 100_000));
          if (text.length === 100_000 && text.startsWith(`${n};`)) whole += 1;
          if (n % 10 === 0) await run.sleep("rest", 20);
        }
        await run.step("report", () => record(calls));
        return whole;
      });
      return { queues: [agents], start: (producer) => producer.enqueue(agents, null, { id: "A-1" }) };
    },
    expected: { recorded: [200], results: { "A-1": 200 } },
  },
  {
    name: "30 parallel steps of 1 MiB",
    app: ({ record }) => {
      let calls = 0;
      const albums = queue("run-albums").workflow(async (run) => {
        const load = (n: number) => textOf(n, 1024 * 1024);
        const photos = await Promise.all(
          Array.from({ length: 30 }, (_, n) => run.step("load", () => ++calls && load(n))),
        );
        await run.sleep("rest", 20);
        await run.step("report", () => record(calls));
        return photos.filter((photo, n) => photo === load(n)).length;
      });
      return { queues: [albums], start: (producer) => producer.enqueue(albums, null, { id: "P-1" }) };
    },
    expected: { recorded: [30], results: { "P-1": 30 } },
  },
  {
    name: "5,000 calls are replayed after a sleep",
    app: ({ record }) => {
      let calls = 0;
      const mailings = queue("run-mailings").workflow(async (run) => {
        for (let batch = 0; batch < 50; batch += 1)
          await Promise.all(Array.from({ length: 100 }, () => run.step("send", () => void ++calls)));
        await run.sleep("rest", 20);
        await run.step("report", () => record(calls));
        return "sent";
      });
      return { queues: [mailings], start: (producer) => producer.enqueue(mailings, null, { id: "M-1" }) };
    },
    expected: { recorded: [5_000], results: { "M-1": "sent" } },
  },
];
