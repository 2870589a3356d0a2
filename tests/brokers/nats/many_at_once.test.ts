/** Changes that share their round trips on NATS, where they are no transaction. */
import { afterAll, expect, test } from "bun:test";
import { NatsBroker } from "../../../adapters/nats/mod.ts";
import { createJobs, every, PermanentError, queue, schedules } from "../../../runtimes/app/mod.ts";
import { startNats } from "../../support/nats_server.ts";
import { until } from "../../support/until.ts";

const server = await startNats();
afterAll(() => server.stop());

const numbers = (length: number) => Array.from({ length }, (_, n) => n);

function open(stack: AsyncDisposableStack, work, options = {}) {
  const broker = () => new NatsBroker({ url: server.url, ...options });
  return stack.adopt(createJobs({ broker, queues: [work], schedules: schedules(), log() {} }), (jobs) =>
    jobs.close(),
  );
}

test.each([
  ["records", /^HPUB eddy\.state\./gm],
  ["copies", /^HPUB eddy\.jobs\./gm],
  ["removals", /^PUB \$JS\.API\.STREAM\.MSG\.DELETE\./gm],
])("a redrive by key that is cut off among its %s goes on in order", async (name, pattern) => {
  await using stack = new AsyncDisposableStack();
  const ran: number[] = [];
  let isDown = true;
  const work = queue<number>(name).handle(
    ({ body }) => (isDown ? Promise.reject(new PermanentError("Refused")) : ran.push(body)),
    { limits: { perKey: { ordered: true } } },
  );
  const jobs = open(stack, work);
  await jobs.enqueueMany(
    work,
    numbers(8).map((body) => ({ body, key: "ada" })),
  );
  await until("all have failed", async () => (await jobs.drain()) && (await jobs.counts(work)).failed === 8);

  let isCut = false;
  const openWebSocket = (to: string) => {
    if (isCut) throw new Error("Cut off");
    const socket = new WebSocket(to);
    const send = socket.send.bind(socket);
    socket.send = (data) => {
      const bytes = Buffer.from(data as Uint8Array<ArrayBuffer>);
      const fourth = [...bytes.toString("latin1").matchAll(pattern)][3];
      if (!isCut) send(bytes.subarray(0, fourth?.index));
      isCut ||= fourth !== undefined;
      if (isCut) socket.close();
    };
    return socket;
  };
  await expect(open(stack, work, { openWebSocket }).bulk("redrive", { key: "ada" })).rejects.toThrow();
  expect(isCut).toBe(true);
  await jobs.bulk("redrive", { key: "ada" });
  isDown = false;
  await until("all have run", async () => (await jobs.drain()) && ran.length >= 8);
  expect([ran, await jobs.counts(work)]).toEqual([
    numbers(8),
    { ready: 0, delayed: 0, running: 0, failed: 0 },
  ]);
});

test("two apps set, pause and remove schedules at once, and lose no change", async () => {
  await using stack = new AsyncDisposableStack();
  const work = queue("schedules").handle(() => {});
  const apps = [open(stack, work), open(stack, work)];
  const set = (n: number, interval: string) => apps[n % 2].schedules.set(every(`s${n}`, interval, work, n));
  await Promise.all(numbers(90).map((n) => set(n, "1d")));
  const changes = numbers(30).flatMap((n) => [
    set(n, "2d"),
    apps[Number(n < 15)].schedules.pause(work, `s${n}`),
    apps[n % 2].schedules.remove(work, `s${60 + n}`),
  ]);
  await Promise.all(changes);
  const listed = await apps[0].schedules.list(work);
  expect(Object.fromEntries(listed.map(({ name, every, paused }) => [name, [every, paused]]))).toEqual(
    Object.fromEntries(numbers(60).map((n) => [`s${n}`, n < 30 ? ["2d", true] : ["1d", false]])),
  );
});
