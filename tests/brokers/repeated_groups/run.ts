/** An import is a group with an id. However its call is interrupted and repeated, each row runs once. */
import { afterAll, afterEach, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import type { EngineUnderTest, Harness } from "../../../adapters/conformance/run_cases.ts";
import { createJobs, jobFor, PermanentError, queue } from "../../../runtimes/app/mod.ts";
import { GROUP_IDS } from "../../../src/job/groups/id_records.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { atEachRequest, atRequest, FAULTS, failing, intercepted, rowsOf } from "./outages.ts";

setDefaultTimeout(sized(120_000, 1_200_000));
const MINUTE_MS = 60_000;
const failureOf = (call) =>
  call.then(
    () => undefined,
    (error) => error,
  );

export function testRepeatedGroups(harness: Harness): void {
  // The clock of NATS cannot be moved, so its window is short instead.
  const movesClock = harness.name !== "nats";
  describe(`repeated groups: ${harness.name}`, () => {
    let engine: EngineUnderTest;
    let stack = new AsyncDisposableStack();
    beforeAll(async () => {
      engine = await harness.start();
    });
    const closeAll = async () => {
      await stack.disposeAsync();
      stack = new AsyncDisposableStack();
    };
    afterEach(closeAll);
    afterAll(() => engine.stop());

    function importer(options = {}) {
      const name = crypto.randomUUID();
      const [ran, summaries, errors] = [[], [], []];
      const rows = queue(`rows-${name}`, options).handle(
        ({ body }) => {
          if (body === "bad") throw new PermanentError("unreadable");
          ran.push(body);
        },
        { concurrency: 20 },
      );
      const mails = queue(`mails-${name}`).handle((job) => void summaries.push([ran.length, job.group]));
      const connection = engine.connect();
      stack.defer(() => connection.close());
      const appOn = (broker) => {
        const onError = (error) => errors.push(error);
        const app = createJobs({ queues: [rows, mails], broker: () => broker, log() {}, onError });
        stack.defer(() => app.close());
        return app;
      };
      const jobs = appOn(engine.connect());
      const isIdle = async () =>
        (await Promise.all([rows, mails].map((one) => jobs.counts(one)))).every(
          ({ ready, running }) => ready + running === 0,
        );
      return {
        ...{ jobs, rows, mails, ran, summaries, errors, connection, appOn, isIdle },
        add: (members, app = jobs, id = "import") =>
          app.enqueueMany(rows, members, { id, whenDone: jobFor(mails, null) }),
        drain: () => until("all is done", () => jobs.drain({ budget: { maxWait: 0 } }).then(isIdle)),
        /** Waits for the running worker. */
        async expectOnce(size) {
          for (let seen = -1; summaries.length === 0; seen = ran.length)
            await until("a job runs", () => ran.length > seen || summaries.length > 0);
          await until("all is done", isIdle);
          expect(ran.toSorted((a, b) => a - b)).toEqual(rowsOf(size).map(({ body }) => body));
          expect(summaries).toEqual([[size, { size, done: size, dead: 0, cancelled: 0, expired: 0 }]]);
          expect(await jobs.groups(rows)).toEqual([]);
        },
      };
    }

    test("a large import is interrupted at each of its requests, while a worker runs", async () => {
      const size = sized(1_100, 20_000);
      const { jobs, add, appOn, connection, expectOnce } = importer();
      await jobs.start();
      const producer = appOn(failing(connection, atEachRequest()));
      let failures = 0;
      const repeat = () => failureOf(add(rowsOf(size), producer));
      for (let error = await repeat(); error !== undefined; error = await repeat(), failures += 1)
        expect(error).toMatchObject({ code: "enqueue-failed", group: "import" });
      expect(failures).toBeGreaterThan(size / 250);
      await expectOnce(size);
    });

    test.each(FAULTS)("any one request %s, and the repeat comes after the window", async (fault) => {
      // With a key, these take two requests.
      const members = rowsOf(101).map((row, at) => (at === 0 ? { ...row, key: "acme" } : row));
      for (let number = 0; ; number += 1) {
        const app = importer(movesClock ? {} : { dedupeWindow: 100 });
        await app.jobs.start();
        const producer = app.appOn(failing(app.connection, atRequest(number, fault)));
        const error = await failureOf(app.add(members, producer));
        if (error === undefined) return expect(number).toBeGreaterThan(5);
        await until("the stored rows have run", app.isIdle);
        const stored = app.ran.length;
        expect(stored).toBeGreaterThanOrEqual(error.accepted);
        expect(stored).toBeLessThanOrEqual(error.accepted + error.uncertain);
        if (stored < 101) await engine.passMs(movesClock ? 180 * MINUTE_MS : 300);
        const results = await app.add(members);
        expect(results.filter(({ duplicate }) => duplicate)).toHaveLength(stored);
        await app.expectOnce(101);
        await closeAll();
      }
    });

    test("a lookup counts the members that an interrupted call has not stored", async () => {
      const { jobs, rows, add, appOn, connection } = importer();
      const members = rowsOf(250, { key: "acme" });
      const isSecondPart = (verb, [writes]) =>
        verb === "writeRecords" && JSON.parse(writes[0].value).stored === 200;
      await failureOf(
        add(
          members,
          appOn(failing(connection, (...call) => (isSecondPart(...call) ? "never arrives" : undefined))),
        ),
      );
      expect(await jobs.groups(rows)).toMatchObject([{ id: "import", size: 250, missing: 150 }]);
      await add(members);
      expect(await jobs.group(rows, "import")).not.toHaveProperty("missing");
    });

    test("a call outlasts a lost reply by itself", async () => {
      const { jobs, add, appOn, connection, expectOnce } = importer();
      await jobs.start();
      const results = await add(
        rowsOf(3),
        appOn(failing(connection, atRequest(5, "loses its reply"), false)),
      );
      expect(results.map(({ duplicate }) => duplicate)).toEqual([false, false, false]);
      await expectOnce(3);
    });

    test("simultaneous calls add each member once", async () => {
      const { jobs, add, appOn, expectOnce } = importer();
      await jobs.start();
      const members = rowsOf(250, { key: "acme" });
      const apps = [jobs, jobs, appOn(engine.connect())];
      const all = await Promise.all(apps.map((app) => add(members, app)));
      for (const results of all) expect(results.map(({ id }) => id)).toEqual(all[0].map(({ id }) => id));
      expect(all.flat().filter(({ duplicate }) => !duplicate)).toHaveLength(250);
      await expectOnce(250);
    });

    test("a call that another has overtaken leaves no second group", async () => {
      const { add, appOn, connection, drain, expectOnce } = importer();
      let isOvertaken = false;
      const slow = intercepted(connection, async (send, verb) => {
        if (verb === "changeGroup" && !isOvertaken) {
          isOvertaken = true;
          await add(rowsOf(2));
          await drain();
          await engine.passMs(5);
        }
        return send();
      });
      expect(await add(rowsOf(2), appOn(slow))).toMatchObject([{ duplicate: true }, { duplicate: true }]);
      await expectOnce(2);
    });

    test("other members and other keys are refused, also after the group's end", async () => {
      const { jobs, add, drain, ran } = importer();
      const north = jobs.for("north");
      await add(rowsOf(2), north);
      for (const _ of ["open", "ended"]) {
        for (const others of [rowsOf(3), rowsOf(2).reverse(), []])
          expect(await failureOf(add(others, north))).toMatchObject({
            code: "id-taken",
            ids: ["import"],
            message: expect.stringContaining("other members"),
          });
        expect((await failureOf(add(rowsOf(2), jobs.for("south")))).message).toContain("another key");
        await drain();
      }
      expect(ran).toEqual([0, 1]);
    });

    test("a group is found, listed and cancelled by its id, in any script", async () => {
      const { jobs, rows, mails, add } = importer();
      const ids = ["a", "a-1", "x".repeat(180), "März | 7 😀"];
      for (const id of ids)
        expect(await add(rowsOf(1), jobs.for("north"), id)).toMatchObject([{ group: id }]);
      for (const [at, id] of ids.entries()) {
        expect(await jobs.groups(rows, { after: ids[at - 1], limit: 1 })).toMatchObject([{ id }]);
        const { whenDone } = await jobs.group(rows, id);
        expect((await jobs.find(mails, whenDone.id)).waitsFor).toEqual({ queue: rows.name, id });
        expect(await jobs.for("south").group(rows, id)).toBeUndefined();
        expect(await jobs.for("south").cancelGroup(rows, id)).toBe(false);
      }
      for (const id of ids) {
        expect(await jobs.for("north").cancelGroup(rows, id)).toBe(true);
        expect(await jobs.cancelGroup(rows, id)).toBe(false);
      }
    });

    test("a repeat adds the missing members of a cancelled group, and no final job", async () => {
      const { jobs, rows, add, appOn, connection, drain, ran, summaries } = importer();
      const members = rowsOf(101, { key: "acme" });
      const error = await failureOf(add(members, appOn(failing(connection, atRequest(6, "never arrives")))));
      expect(error.accepted).toBe(100);
      expect(await jobs.cancelGroup(rows, "import")).toBe(true);
      await add(members);
      await drain();
      expect(ran).toHaveLength(101);
      expect(summaries).toEqual([]);
    });

    test("the members of a cancelled group do not count in the next one with its id", async () => {
      const { jobs, rows, add, drain, ran, summaries } = importer({ dedupeWindow: 0 });
      await add(rowsOf(2));
      await jobs.cancelGroup(rows, "import");
      await add([{ body: "late", delay: "1h" }]);
      await drain();
      expect(ran).toHaveLength(2);
      expect(summaries).toEqual([]);
      expect(await jobs.group(rows, "import")).toMatchObject({ size: 1, done: 0 });
    });

    test.each(FAULTS)("an empty group sends one summary if any request %s", async (fault) => {
      for (let number = 0; number < 4; number += 1) {
        const { add, appOn, connection, drain, expectOnce } = importer();
        expect(await failureOf(add([], appOn(failing(connection, atRequest(number, fault)))))).toBeDefined();
        await drain();
        expect(await add([])).toEqual([]);
        await drain();
        await expectOnce(0);
      }
    });

    test("an erase frees the ids of its key's groups, and no others", async () => {
      const { jobs, add, drain, ran, summaries } = importer();
      const addBoth = () => Promise.all(["north", "south"].map((key) => add(rowsOf(1), jobs.for(key), key)));
      await addBoth();
      await jobs.erase({ key: "north" });
      expect((await addBoth()).flat()).toMatchObject([{ duplicate: false }, { duplicate: true }]);
      await drain();
      expect(ran).toHaveLength(2);
      expect(summaries).toHaveLength(2);
    });

    test("large bodies that JSON has to escape fit into the requests", async () => {
      const { add, drain, ran, summaries } = importer();
      await add(rowsOf(40).map(({ body }) => ({ body: `${body}${'"€'.repeat(15_000)}` })));
      await drain();
      expect(new Set(ran).size).toBe(40);
      expect(summaries).toHaveLength(1);
    });

    test("runs can be members, and are listed once", async () => {
      const ran = [];
      const runs = queue(`runs-${crypto.randomUUID()}`).workflow((run) =>
        run.step("work", () => void ran.push(run.body)),
      );
      const jobs = createJobs({ queues: [runs], broker: () => engine.connect(), log() {} });
      stack.defer(() => jobs.close());
      await jobs.start();
      for (const _ of [1, 2]) await jobs.enqueueMany(runs, rowsOf(2), { id: "a", whenDone: jobFor(runs, 2) });
      const listed = async () => (await jobs.list({ queue: runs })).runs;
      await until("the final run", async () => ran.includes(2) && (await listed()).length >= 3);
      expect(ran.toSorted()).toEqual([0, 1, 2]);
      expect(await listed()).toHaveLength(3);
    });

    if (movesClock)
      test("the id is taken while a dead letter holds the group up, and its record goes after the window", async () => {
        const { jobs, rows, add, drain, ran, errors, connection } = importer();
        const members = [{ body: "marker" }, { body: "bad" }];
        const opened = connection.queue(rows.name, {
          leaseMs: 1_000,
          requestTimeoutMs: 5_000,
          dedupeWindowMs: 0,
        });
        const records = async () => (await opened.readRecords({ kind: "range", ...GROUP_IDS })).records;
        const pass = async (minutes) => {
          await engine.passMs(minutes * MINUTE_MS);
          await drain();
        };
        await add(members);
        await opened.open();
        for (const minutes of [0, 11, 600, 11]) await pass(minutes);
        expect(await add(members)).toMatchObject([{ duplicate: true }, { duplicate: true }]);
        expect(JSON.stringify(await records())).not.toContain("marker");
        await jobs.cancelGroup(rows, "import");
        for (const minutes of [11, 9]) await pass(minutes);
        expect(await add(members)).toMatchObject([{ duplicate: true }, { duplicate: true }]);
        await pass(2);
        expect(await records()).toEqual([]);
        expect(errors.map(({ message }) => message)).toEqual(["unreadable"]);
        await add(members);
        await drain();
        expect(ran).toEqual(["marker", "marker"]);
      });
  });
}
