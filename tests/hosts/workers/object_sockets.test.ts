/** Tests watches and published texts across an object's sockets, and across open calls where it has none. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { resolve } from "node:path";
import { eventually } from "../../support/eventually.ts";
import { Workerd } from "../../support/workerd.ts";

const OWN = ["OwnFetch", "OwnField", "OwnClose"];
const HEARD = { heard: ["text é😀", "text ", "change"], results: [true, true] };

let workerd: Workerd;
beforeAll(async () => {
  workerd = await Workerd.start({
    entry: resolve(import.meta.dir, "object_sockets_worker.ts"),
    objects: Object.fromEntries(["Plain", ...OWN].map((name) => [name, name])),
  });
}, 60_000);
afterAll(() => workerd.stop());

const run = (scenario: string, className = "Plain") => workerd.json<unknown>(`/${className}/${scenario}`);

test("a stream hears texts and changes over a socket, which closes with its watch", async () => {
  expect(await run("hear")).toEqual({ ...HEARD, requests: 2, sockets: 1 });
}, 20_000);

test.each(OWN)(
  "%s gets no socket, and reports through an open call",
  async (className) => {
    expect(await run("hear", className)).toEqual({ ...HEARD, requests: 1, sockets: 0 });
  },
  20_000,
);

test.each(["OwnFetch", "OwnField"])("%s answers its requests itself", async (className) => {
  expect(await run("fetch", className)).toBe("own");
});

test("a watch hears only its own job and queue, and texts only if it wants them", async () => {
  expect(await run("others")).toEqual({ results: [false, true], lengths: [[64_005], [6], [9]] });
}, 20_000);

test("a watch for a result takes one request and no socket", async () => {
  expect(await run("result")).toEqual({ requests: 1, sockets: 0 });
});

test("a watched object hibernates, and reports what the event that wakes it does", async () => {
  expect(
    await Promise.all(["wokenByCancel", "wokenByText", "wokenByAlarm"].map((name) => run(name))),
  ).toEqual([
    { hasHibernated: true, heard: ["change"], isPolling: false },
    { hasHibernated: true, heard: ["text first"], written: 0 },
    { hasHibernated: true, heard: ["change"] },
  ]);
}, 60_000);

test("a change by another broker on the object's storage is reported", async () => {
  expect(await run("ownBroker")).toEqual(["change"]);
}, 20_000);

test("a restart ends a watch with a notification, and the next watch works", async () => {
  expect(await run("restart")).toEqual([
    { isPolling: true, heard: ["change"] },
    { isPolling: false, heard: ["text again"] },
  ]);
}, 20_000);

test("a socket that its invocation has not closed ends after the time of its watch", async () => {
  expect(await run("leave")).toBe(false);
  const state = () => workerd.json<{ sockets: number }>("/Plain/leave/state");
  expect(await eventually(state, ({ sockets }) => sockets === 0)).toMatchObject({ sockets: 0 });
}, 20_000);

test("a request opens a socket only with an unused ticket", async () => {
  expect(await run("forward")).toEqual([404, 101, 404]);
});
