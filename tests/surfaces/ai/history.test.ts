/** No history breaks a chat for good. The local server refuses what Anthropic's documentation says it does. */
import { afterAll, afterEach, expect, test } from "bun:test";
import { anthropic } from "@ai-sdk/anthropic";
import { type ToolSet, tool } from "ai";
import type { ChatOptions } from "../../../src/integrations/ai/mod.ts";
import { until } from "../../support/until.ts";
import { app, calling, closeApps, echo, inputSchema } from "./app.ts";
import { type Block, type Json, type Reply, startProviders } from "./providers.ts";

const providers = startProviders();
afterEach(closeApps);
afterAll(providers.stop);

const REFUSED = { status: 400 };
const saying = (text: string, ...before: Block[]): Reply => ({
  blocks: [...before, { type: "text", id: "text", text }],
  end: "stop",
  tokens: 1,
});

async function chatWith(reply: (body: Json) => Reply, given: Partial<ChatOptions> = {}) {
  const statuses: number[] = [];
  const { model, requests } = providers.connect("anthropic", (body) => {
    const made = reply(body);
    statuses.push("status" in made ? made.status : 200);
    return made;
  });
  const options = { model: model(), onWarning() {}, ...given };
  return { ...(await app("worker", echo, options)), options, sent: requests, statuses };
}

/** Signs its reasoning with everything before it, and refuses a signature that no longer fits. */
function thinker(text: string): (body: Json) => Reply {
  return ({ system, messages }) => {
    const signature = (count: number) => String(Bun.hash(JSON.stringify([system, messages.slice(0, count)])));
    const fits = messages.every(({ content }: Json, at: number) =>
      content.every((part: Json) => part.type !== "thinking" || part.signature === signature(at)),
    );
    return fits ? saying(text, { type: "thinking", id: signature(messages.length), text: "Hm" }) : REFUSED;
  };
}

test("a trimmed history is accepted, and most requests begin as the one before", async () => {
  const { page, sent, statuses } = await chatWith(thinker("x".repeat(2_000)), { maxHistory: 20_000 });
  for (let turn = 0; turn < 30; turn += 1) await page.say(`m${turn}`);
  expect(statuses).toEqual(Array(30).fill(200));
  const changed = sent.slice(1).filter(({ messages }, at) => {
    return !Bun.deepEquals(messages.slice(0, sent[at].messages.length), sent[at].messages);
  });
  expect(changed.length).toBeWithin(1, 7);
  expect(Math.min(...changed.map(({ messages }) => messages.length))).toBeGreaterThan(6);
}, 60_000);

test("new instructions cost one refused request and the old reasoning, but no turn", async () => {
  const { page, options, sent, statuses } = await chatWith(thinker("Yes"), { instructions: "Be brief" });
  await page.say("one");
  options.instructions = "Be kind";
  await page.say("two");
  await page.say("three");
  expect([statuses, sent.at(-1).messages.length]).toEqual([[200, 400, 200, 200], 5]);
  expect(page.lines().slice(2)).toEqual(["> two", "< Hm|Yes", "> three", "< Hm|Yes"]);
});

test("a large turn loses its tool results, and the model remembers the rest", async () => {
  const tools = { read: tool({ inputSchema, execute: () => "x".repeat(70_000) }) };
  const { page, prompt } = await app("worker", calling, { tools });
  for (const text of ["hi", "read read read", "hi"]) await page.say(text);
  expect(prompt()).toEqual([
    ...["user: hi", "assistant: ok", "user: read read read", "tool-call", "tool-call", "tool-call"],
    ...Array(3).fill("text This was removed to shorten the conversation"),
    ...["assistant: ok", "user: hi"],
  ]);
});

test("a prompt that is too long for the model gets shorter, and stays so", async () => {
  const { page, sent, statuses } = await chatWith(({ messages }) =>
    messages.length > 12 ? REFUSED : saying("Yes"),
  );
  for (let turn = 0; turn < 8; turn += 1) await page.say(`m${turn}`);
  expect([statuses.slice(-3), sent.at(-1).messages.length]).toEqual([[400, 200, 200], 9]);
  expect(page.lines().filter((line) => line === "< Yes")).toHaveLength(8);
});

test("a message that the provider refuses fails alone, and takes no other turn with it", async () => {
  const { page, sent } = await chatWith((body) =>
    JSON.stringify(body).includes("poison") ? REFUSED : saying("Yes"),
  );
  await page.say("one");
  await page.say("poison");
  expect(page.chat.status).toBe("error");
  await page.say("two");
  const texts = sent.at(-1).messages.map(({ content }: Json) => content[0].text);
  expect([page.chat.status, texts]).toEqual(["ready", ["one", "Yes", "two"]]);
});

test("a paused search whose answer fails leaves no open call in the history", async () => {
  const replies: Reply[] = [
    { blocks: [{ type: "search", id: "srvtoolu_1" }], end: "pause", tokens: 1 },
    { status: 401 },
    saying("Yes"),
  ];
  const tools = { web_search: anthropic.tools.webSearch_20250305() } as ToolSet;
  const { page, sent } = await chatWith(() => replies.shift()!, { tools });
  await page.say("one");
  await page.say("two");
  expect(sent.map(({ messages }) => JSON.stringify(messages).includes("srvtoolu_1"))).toEqual([
    false,
    true,
    false,
  ]);
});

test("Retry-After replaces the backoff, a stop ends that pause, and an hour is not waited for", async () => {
  const replies: Reply[] = ["300", "3600"].map((after) => ({
    status: 429,
    headers: { "retry-after": after },
  }));
  const { page, jobs, chats, logs, statuses } = await chatWith(() => replies.shift() ?? saying("Yes"));
  const began = Date.now();
  void page.say("one");
  await until("the chat pauses", () => logs.some((line) => line.includes("asked for a pause")));
  await until("the run sleeps", async () => (await jobs.find(chats, "c"))?.state === "delayed");
  expect(Number((await jobs.find(chats, "c"))?.dueAt) - began).toBeWithin(299_000, 600_000);
  await page.chat.stop();
  await page.say("two");
  expect([page.chat.status, statuses]).toEqual(["error", [429, 429]]);
});

test("onLanguageModelCallEnd has the usage of an answer that is stopped in its approval", async () => {
  const tokens: unknown[] = [];
  const { page } = await app("worker", calling, {
    tools: { pay: tool({ inputSchema, execute: () => "paid" }) },
    toolApproval: { pay: "user-approval" },
    onLanguageModelCallEnd: ({ usage }) => void tokens.push(usage.totalTokens),
  });
  await page.say("pay");
  await page.chat.stop();
  expect(tokens).toEqual([expect.any(Number)]);
});

test("the log warns if a deploy adds a callback in the middle of an answer", async () => {
  const options: Partial<ChatOptions> = {
    tools: { pay: tool({ inputSchema, execute: () => "paid" }) },
    toolApproval: { pay: "user-approval" },
  };
  const { page, jobs, chats, logs } = await app("cron", calling, options);
  await page.say("pay");
  await until("the run waits", async () => (await jobs.find(chats, "c"))?.state === "delayed");
  const steps: number[] = [];
  options.onFinish = (event) => void steps.push(event.steps.length);
  const { approval } = page.chat.messages.at(-1)!.parts.at(-1) as Json;
  await page.chat.addToolApprovalResponse({ id: approval.id, approved: true });
  expect([steps, logs.filter((line) => line.includes("callbacks lack")).length]).toEqual([[1], 1]);
});

test("a long prompt does not count towards the limit of a reply that callbacks need", async () => {
  const lengths: number[] = [];
  const { page } = await chatWith(() => saying("語".repeat(120_000)), {
    maxHistory: 300_000,
    include: { requestBody: true, requestMessages: true },
    onFinish: ({ text }) => void lengths.push(text.length),
  });
  await page.say("x".repeat(60_000));
  await page.say("x".repeat(60_000));
  expect([page.chat.error, lengths]).toEqual([undefined, [120_000, 120_000]]);
}, 60_000);

test("reasoning that the limit of tokens has left without an answer does not fail later messages", async () => {
  const replies: Reply[] = [
    { blocks: [{ type: "thinking", id: "lone", text: "Hm" }], end: "length", tokens: 1 },
  ];
  // OpenAI refuses a reasoning item "without its required following item".
  const { model } = providers.connect("openai", (body) =>
    JSON.stringify(body).includes("item_lone") ? REFUSED : (replies.shift() ?? saying("Yes")),
  );
  const { page } = await app("worker", echo, { model: model() });
  await page.say("one");
  await page.say("two");
  expect(page.lines()).toEqual(["> one", "< Hm", "> two", "< Yes"]);
  expect(page.chat.messages[1]?.metadata).toMatchObject({ finishReason: "length" });
});
