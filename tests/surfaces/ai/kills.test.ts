/** A long chat on SQLite, whose worker gets SIGKILL in model calls, in tools and at random moments. */
import { expect, test } from "bun:test";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { isToolUIPart } from "ai";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { chatResponse } from "../../../src/integrations/ai/mod.ts";
import { sized } from "../../support/sized.ts";
import { lineOf, openChat } from "./page.ts";

/** The journal begins anew about every tenth turn. The worker kills itself in 3 of 100. */
const TURNS = Array.from({ length: sized(100, 500) }, (_, turn) => String(turn));
const AT_ONCE = 50;

test(`${TURNS.length} turns with results of 20 kB: each message is answered and shown once`, async () => {
  await using stack = new AsyncDisposableStack();
  const cwd = stack.adopt(mkdtempSync(join(tmpdir(), "eddy-chat-")), (path) =>
    rmSync(path, { recursive: true }),
  );
  const jobs = createJobs({ broker: `sqlite:${cwd}/jobs.sqlite`, streamSecret: "secret" });
  stack.defer(jobs.close);
  const start = () => Bun.spawn([process.execPath, join(import.meta.dir, "killed_worker.ts")], { cwd });
  let [worker, kills, isOver] = [start(), 0, false];
  const restarting = (async () => {
    for (await worker.exited; !isOver && worker.signalCode === "SIGKILL"; await worker.exited)
      [worker, kills] = [start(), kills + 1];
  })();
  stack.defer(() => {
    isOver = true;
    worker.kill("SIGKILL");
    return restarting;
  });

  const open = () => openChat((request) => chatResponse(jobs, queue("chats"), "c", request));
  const page = open();
  stack.defer(page.chat.dispose);
  const answerTo = (turn: string) => `< Looking|[look output-available]|Answer ${turn}`;
  const wrong = new Set<string>();
  page.chat["~registerMessagesCallback"](() => {
    const { messages } = page.chat;
    if (new Set(messages.map(({ id }) => id)).size < messages.length) wrong.add("An id is repeated");
    const index = messages.findLastIndex(({ role }) => role === "assistant");
    const line = index < 0 ? "" : lineOf(messages[index]!).replace("input-available", "output-available");
    if (!answerTo(String((index - 1) / 2)).startsWith(line.replace(/\|$/, ""))) wrong.add(line);
  });
  for (let first = 0; first < TURNS.length; first += AT_ONCE) {
    const answered = Promise.all(TURNS.slice(first, first + AT_ONCE).map(page.say));
    await Bun.sleep(Math.random() * 500);
    worker.kill("SIGKILL");
    await answered;
  }

  expect(kills).toBeGreaterThan((3 * TURNS.length) / 100);
  expect([...wrong]).toEqual([]);
  expect(page.lines()).toEqual(TURNS.flatMap((turn) => [`> ${turn}`, answerTo(turn)]));
  const results = page.chat.messages.flatMap(({ parts }) => parts.filter(isToolUIPart));
  expect(results.every(({ output }, turn) => output === String(turn).padEnd(20_000, "."))).toBe(true);
  // A kill repeats only the call that it has cut off. So no tool runs after the model has read its result.
  const events = readFileSync(join(cwd, "events"), "utf8").trim().split("\n");
  const distinct = events.filter((event, index) => event !== events[index - 1]);
  expect(distinct).toEqual(TURNS.flatMap((turn) => [`tool ${turn}`, `read ${turn}`]));
  expect(events.length - distinct.length).toBeLessThanOrEqual(kills);
  const reloaded = open();
  await reloaded.chat.resumeStream();
  expect(reloaded.lines()).toEqual(page.lines());
}, 300_000);
