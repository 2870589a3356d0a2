/** Faults that chats have had, here or in other products. */
import { afterEach, expect, test } from "bun:test";
import { tool } from "ai";
import { z } from "zod";
import { app, calling, closeApps, echo, inputSchema } from "./app.ts";
import { aborted, type Script } from "./model.ts";

afterEach(closeApps);

test("a chat loads once when React mounts it twice, also if the unmount disposes it", async () => {
  const { page, open } = await app("worker", echo);
  await page.say("one");
  const { chat, lines, say } = open();
  await Promise.all([chat.resumeStream(), chat.dispose(), chat.resumeStream(), chat.resumeStream()]);
  expect(lines()).toEqual(["> one", "< Re: one"]);
  await chat.dispose();
  await say("two");
  expect([chat.status, lines().slice(2)]).toEqual(["ready", ["> two", "< Re: two"]]);
});

test("a page forgets the error of a failed run once that is resumed", async () => {
  const options = { instructions: "throw" };
  const { page, jobs, chats } = await app("worker", echo, options);
  await page.say("one");
  expect(page.chat.status).toBe("error");
  options.instructions = "Be kind";
  await jobs.resume(chats, "c");
  await page.chat.resumeStream();
  expect([page.chat.status, page.chat.error, page.lines()]).toEqual([
    "ready",
    undefined,
    ["> one", "< Re: one"],
  ]);
});

test("a page shows no error if its stream finds no run before its message has started one", async () => {
  const { open, route, jobs, chats } = await app("worker", echo);
  let streamEnded: Promise<unknown> | undefined;
  const page = open(async (request) => {
    if (request.method === "POST") await streamEnded;
    return route(request);
  });
  await page.say("one");
  await jobs.delete(chats, "c");
  streamEnded = page.chat.resumeStream();
  const sending = page.say("two");
  await streamEnded;
  expect(page.chat.status).toBe("submitted");
  await sending;
  expect([page.chat.status, page.lines()]).toEqual(["ready", ["> two", "< Re: two"]]);
});

test("a double click on stop leaves the next answer alone", async () => {
  const { page } = await app("worker", async function* ({ said, signal }) {
    yield `Re: ${said}`;
    if (said === "one") await aborted(signal);
  });
  void page.say("one");
  await page.shows("Re: one");
  await Promise.all([page.say("two"), page.chat.stop(), page.chat.stop()]);
  expect(page.lines()).toEqual(["> one", "< Re: one", "> two", "< Re: two"]);
});

test("the large results of parallel tools do not share one limit", async () => {
  const tools = { read: tool({ inputSchema, execute: () => "x".repeat(100_000) }) };
  const { page } = await app("worker", calling, { tools });
  await page.say("read read read");
  expect(page.lines()[1]).toBe(`< ${"[read output-available]|".repeat(3)}ok`);
});

test("a reply whose tool calls share an id is asked for again, and a later reply may reuse an id", async () => {
  const paid: number[] = [];
  const replies = [[1, 2], [3], [4]];
  const script: Script = function* () {
    for (const n of replies.shift() ?? [])
      yield { type: "tool-call", toolCallId: "call_0", toolName: "pay", input: JSON.stringify({ n }) };
  };
  const pay = tool({ inputSchema: z.object({ n: z.number() }), execute: ({ n }) => paid.push(n) });
  const { page, prompt } = await app("worker", script, { tools: { pay } });
  await page.say("go");
  expect([paid, prompt().slice(1)]).toEqual([
    [3, 4],
    ["tool-call", "json 1", "tool-call", "json 2"],
  ]);
  expect(page.lines()[1]).toBe("< [pay output-available]|[pay output-available]");
});

test("the SDK's timeouts end a tool that hangs, and a model that stalls", async () => {
  const hang = tool({ inputSchema, execute: (_, { abortSignal }): Promise<string> => aborted(abortSignal!) });
  let calls = 0;
  const script: Script = async function* (asked) {
    yield* calling(asked);
    if (++calls === 1) await aborted(asked.signal);
  };
  const { page } = await app("worker", script, { tools: { hang }, timeout: { toolMs: 1, chunkMs: 200 } });
  await page.say("hang");
  expect(page.lines()[1]).toBe("< [hang output-error]|ok");
});
