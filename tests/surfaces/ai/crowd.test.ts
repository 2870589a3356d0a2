/** As many long chats answer at once as `concurrency` says. */
import { expect, test } from "bun:test";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createJobs } from "../../../runtimes/app/mod.ts";
import { sized } from "../../support/sized.ts";
import { until } from "../../support/until.ts";
import { Workerd } from "../../support/workerd.ts";
import { CHATS, OPTIONS, route, type Seen } from "./crowd.ts";

/** Both sizes outgrow the job, so each journal has pages. */
const TURNS = sized(10, 20);
const PATIENCE_MS = 600_000;

async function talk(send: (path: string, init?: RequestInit) => Promise<Response>) {
  const look = async () => (await (await send("/seen")).json()) as Seen;
  const say = async (chat: number, id: number, text: string) => {
    const body = JSON.stringify({
      name: "message",
      value: { id: `m${id}`, role: "user", parts: [{ type: "text", text }] },
    });
    const headers = { "content-type": "application/json" };
    expect((await send(`/c${chat}`, { method: "POST", headers, body })).status).toBe(204);
  };
  const answered = (count: number) =>
    until(`${count} answers have ended`, async () => {
      await Bun.sleep(100);
      const { answers, running, ready } = await look();
      return answers >= count && running + ready === 0;
    });
  for (let chat = 0; chat < CHATS; chat += 1) {
    await Promise.all(Array.from({ length: TURNS }, (_, turn) => say(chat, turn, "hi")));
    if (chat % 10 === 9) await answered((chat + 1) * TURNS);
  }
  for (let chat = 0; chat < CHATS; chat += 1) await say(chat, TURNS, "together");
  await answered(CHATS * (TURNS + 1));
  expect(await look()).toMatchObject({ answers: CHATS * (TURNS + 1), together: CHATS, logs: [] });
}

const HOSTS = {
  async "on SQLite"(stack: AsyncDisposableStack) {
    const folder = mkdtempSync(join(tmpdir(), "eddy-crowd-"));
    stack.defer(() => rmSync(folder, { recursive: true }));
    const jobs = createJobs({ ...OPTIONS, broker: `sqlite:${join(folder, "jobs.db")}`, grace: 0 });
    stack.defer(() => jobs.close());
    await jobs.start();
    await talk((path, init) => route(jobs, new Request(`http://app.test${path}`, init)));
  },
  async "in an object on the free plan"(stack: AsyncDisposableStack) {
    const entry = resolve(import.meta.dir, "crowd_worker.ts");
    const workerd = await Workerd.start({ entry, objects: { EDDY_QUEUE: "QueueObject" } });
    stack.defer(() => workerd.stop());
    await talk((path, init) => workerd.fetch(path, init));
  },
};

test.each(sized(Object.entries(HOSTS).slice(1), Object.entries(HOSTS)))(
  `%s, ${CHATS} chats of ${TURNS} turns answer at once`,
  async (_, talkOn) => {
    await using stack = new AsyncDisposableStack();
    await talkOn(stack);
  },
  PATIENCE_MS,
);
