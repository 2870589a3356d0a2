/** A restart lists a run as ready, while a worker may already be moving the run to its new place. */
import { expect, test } from "bun:test";
import { queue } from "../../../runtimes/app/mod.ts";
import { natsForFile } from "../../support/nats_fixture.ts";
import { gated } from "../../support/nats_tap.ts";
import { until } from "../../support/until.ts";
import { dumpNats, search } from "../erase/dumps.ts";
import { appOn } from "./keys/apps.ts";

const nats = natsForFile();

async function withDoneRun() {
  const orders = queue(nats.name()).workflow((run) => run.step("charge", () => "paid"));
  const jobs = appOn(nats.connect(), orders);
  await jobs.enqueue(orders, {}, { id: "order", key: "north", tags: [`TAG_${orders.name}`] });
  await jobs.drain();
  const stored = await nats.open(orders.name);
  const recordsOf = async (facet) =>
    (await stored.readRecords({ kind: "range", after: `list:${facet}:`, before: `list:${facet};` })).records;
  return {
    orders,
    jobs,
    stored,
    recordsOf,
    appWith: (gate) => appOn(nats.connect({ openWebSocket: gated(gate) }), orders),
    listed: async () => (await jobs.list()).runs.map(({ state }) => state),
    /** Runs the checks of the list now, which are due in minutes or hours. */
    async check() {
      const checks = async () => (await recordsOf("due")).filter(({ value }) => value !== "");
      const writes = (await checks()).map((one) => ({ ...one, ifVersion: one.version, dueInMs: 0 }));
      expect(await stored.writeRecords(writes, [])).toBe(true);
      const isLeft = ({ name }) => writes.some((write) => write.name === name);
      await until("all are checked", async () => (await jobs.drain()) && !(await checks()).some(isLeft));
    },
  };
}

test("the old entry goes, even if the caller changes it between the worker's read and delete", async () => {
  const [isListing, isDeleting, isListed] = Array.from({ length: 3 }, () => Promise.withResolvers());
  const { orders, jobs, appWith, listed } = await withDoneRun();
  const caller = appWith(async (text) => {
    if (!/HPUB \S+\._list\._all\./.test(text)) return;
    isListing.resolve();
    await isDeleting.promise;
  });
  let hasReadEntry = false;
  const worker = appWith(async (text) => {
    hasReadEntry ||= text.includes("._list._all.");
    if (!hasReadEntry || !text.includes("STREAM.MSG.DELETE")) return;
    isDeleting.resolve();
    await isListed.promise;
  });

  const restarting = caller.restart(orders, "order").finally(isListed.resolve);
  await isListing.promise;
  await Promise.all([restarting, worker.drain()]);

  expect(await listed()).toEqual(["done"]);
  expect((await jobs.erase({ key: "north" })).isIncomplete).toBeUndefined();
  expect(search(await dumpNats(nats.server.url), new RegExp(`TAG_${orders.name}`, "g"))).toEqual({});
});

test("a pointer that the caller adds after the move goes with the next check", async () => {
  const [isPointing, hasMoved] = [Promise.withResolvers(), Promise.withResolvers()];
  const { orders, jobs, appWith, recordsOf, listed, check } = await withDoneRun();
  const caller = appWith(async (text) => {
    if (!text.includes("list:ready:")) return;
    isPointing.resolve();
    await hasMoved.promise;
  });
  const restarting = caller.restart(orders, "order");
  await isPointing.promise;
  await jobs.drain().finally(hasMoved.resolve);
  await restarting;
  expect(await recordsOf("ready")).toHaveLength(1);

  await check();
  expect(await recordsOf("ready")).toEqual([]);
  expect(await listed()).toEqual(["done"]);
});

test("the daily check deletes a stored entry of an old place, and keeps a restart that waits", async () => {
  const { orders, jobs, stored, recordsOf, listed, check } = await withDoneRun();
  await jobs.restart(orders, "order");
  const [old] = await recordsOf("all");
  await jobs.drain();
  // This uses up the check of the old place. Another worker then asks for the daily check again.
  await check();
  const other = appOn(nats.connect(), orders);
  await other.restart(orders, "order");
  await other.drain();
  await stored.writeRecords([{ ...old, ifVersion: undefined }], []);
  expect(await listed()).toEqual(["done", "ready"]);
  await jobs.pauseKey(orders, "north");
  await jobs.restart(orders, "order");
  const [waiting] = (await jobs.list()).runs;

  await check();
  expect((await jobs.list()).runs).toEqual([waiting]);
});
