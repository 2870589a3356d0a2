/**
 * Kills workerd with SIGKILL while Durable Objects work. No accepted job is lost, and a job that has workerd
 * killed each time becomes the only dead letter.
 */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { join } from "node:path";
import { sized } from "../../support/sized.ts";
import { Workerd } from "../../support/workerd.ts";
import { Dice } from "../simulation/dice.ts";

const TOKEN = "test-token";
const HEADERS = { authorization: `Bearer ${TOKEN}` };
const KILLS = sized(3, 6);
const JOBS_A_KILL = 60;

/** The handlers' notes, in order. */
const notes: { word: string; queue: string; id: string }[] = [];
let onNote: () => void = () => {};
const account = Bun.serve({
  hostname: "127.0.0.1",
  port: 0,
  fetch(request) {
    const [, word = "", queue = "", id = ""] = new URL(request.url).pathname.split("/");
    notes.push({ word, queue, id });
    onNote();
    return new Response();
  },
});

let workerd: Workerd;
beforeAll(async () => {
  workerd = await Workerd.start({
    entry: join(import.meta.dir, "object_victim.ts"),
    bindings: { EDDY_TOKEN: TOKEN, EDDY_ACCOUNT: `http://127.0.0.1:${account.port}` },
    objects: { EDDY_QUEUE: "EddyQueue" },
  });
});
afterAll(async () => {
  await workerd?.stop();
  await account.stop(true);
});

/** Resolves after this many notes with a word since `from`. */
async function noted(word: string, queue: string, count: number, from: number): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  const late = setTimeout(
    () => reject(new Error(`Waited in vain for ${count} notes "${word}" of ${queue}`)),
    30_000,
  );
  onNote = () => {
    const seen = notes.slice(from).filter((note) => note.word === word && note.queue === queue).length;
    if (seen >= count) resolve();
  };
  onNote();
  await promise.finally(() => {
    clearTimeout(late);
    onNote = () => {};
  });
}

/** Enqueues a job with an id. Returns true if there was a response. */
async function enqueue(queue: string, id: string): Promise<boolean> {
  const init = {
    method: "POST",
    headers: { ...HEADERS, "eddy-id": id },
    body: JSON.stringify({ pad: "" }),
  };
  return await workerd.json(`/v1/queues/${queue}/jobs`, init).then(
    () => true,
    () => false,
  );
}

interface Sizes {
  readonly ready: number;
  readonly delayed: number;
  readonly held: number;
}

async function untilEmpty(): Promise<void> {
  const deadline = performance.now() + 90_000;
  for (;;) {
    const { queues } = await workerd.json<{ queues: { sizes: Sizes }[] }>("/v1/queues", { headers: HEADERS });
    if (queues.every(({ sizes }) => sizes.ready + sizes.delayed + sizes.held === 0)) return;
    if (performance.now() > deadline) throw new Error(`Not emptied: ${JSON.stringify(queues)}`);
    await Bun.sleep(20);
  }
}

async function dead(queue: string): Promise<{ id: string; error: string }[]> {
  const { jobs } = await workerd.json<{ jobs: { id: string; error: string }[] }>(`/v1/queues/${queue}/dead`, {
    headers: HEADERS,
  });
  return jobs;
}

test("kills at any moment lose no job, and only the job that causes kills becomes a dead letter", async () => {
  const dice = new Dice(26, "object");
  const accepted = new Set<string>();
  for (let kill = 1; kill <= KILLS; kill += 1) {
    const from = notes.length;
    const middle = noted("start", "chaos", dice.whole(5, JOBS_A_KILL - 10), from).then(() => workerd.kill());
    let unanswered: string[] = [];
    await Promise.all([
      middle,
      ...Array.from({ length: JOBS_A_KILL }, async (_, n) => {
        const id = `job-${kill}-${n}`;
        if (await enqueue("chaos", id)) accepted.add(id);
        else unanswered.push(id);
      }),
    ]);
    await workerd.restart();
    // Jobs without a response are sent again with their ids until there is one.
    while (unanswered.length > 0) {
      const again = unanswered;
      unanswered = [];
      for (const id of again) {
        if (await enqueue("chaos", id)) accepted.add(id);
        else unanswered.push(id);
      }
    }
  }
  expect(await enqueue("poison", "bad")).toBe(true);
  for (let attempt = 1; attempt <= 3; attempt += 1) {
    await noted("start", "poison", attempt, 0);
    await workerd.kill();
    // The object continues on its own, without a request.
    await workerd.restart();
  }
  await untilEmpty();
  const ended = new Set(notes.filter(({ word }) => word === "end").map(({ id }) => id));
  const starts = notes.filter(({ word, queue }) => word === "start" && queue === "chaos");
  const repeats = starts.length - new Set(starts.map(({ id }) => id)).size;
  console.log(
    `object: ${accepted.size} jobs, ${KILLS + 3} kills, ${accepted.size - ended.size} lost, ${repeats} repeats`,
  );
  expect(accepted.size).toBe(KILLS * JOBS_A_KILL);
  expect([...accepted].filter((id) => !ended.has(id))).toEqual([]);
  expect(await dead("chaos")).toEqual([]);
  const letters = await dead("poison");
  expect(letters.map(({ id }) => id)).toEqual(["bad"]);
  expect(letters[0]?.error).toContain("vanished during attempt 3 of 3");
  expect(notes.filter(({ word, id }) => word === "start" && id === "bad")).toHaveLength(3);
}, 120_000);
