/** Editing, regenerating and clearing, and what a page sends beside its text. */
import { afterEach, expect, test } from "bun:test";
import { Chat } from "@ai-sdk/react";
import { tool, toolSearch } from "ai";
import { createChat } from "../../../src/integrations/ai/client.ts";
import { type ChatOptions, chat } from "../../../src/integrations/ai/mod.ts";
import { until } from "../../support/until.ts";
import { app, calling, closeApps, echo, inputSchema } from "./app.ts";
import { aborted, type Script, scripted } from "./model.ts";

afterEach(closeApps);

const endless: Script = async function* ({ said, signal }) {
  yield `Re: ${said}`;
  if (said === "endless") await aborted(signal);
};

function paying() {
  const paid: number[] = [];
  const tools = { pay: tool({ inputSchema, execute: () => paid.push(1) }) };
  return { paid, options: { tools, toolApproval: { pay: "user-approval" } } as const };
}

test("clearing stops the open answer, and neither the page nor the model gets the old turns back", async () => {
  const { page, prompt, reloaded } = await app("worker", endless);
  await page.say("one");
  void page.say("endless");
  await page.shows("Re: endless");
  void page.say("waiting");
  page.chat.messages = [];
  expect(page.lines()).toEqual([]);
  await page.say("two");
  expect([page.lines(), prompt()]).toEqual([["> two", "< Re: two"], ["user: two"]]);
  expect((await reloaded()).chat.messages).toEqual(page.chat.messages);
});

test("an edit during an approval runs no tool, also if the old approval still arrives", async () => {
  const { paid, options } = paying();
  const { page, prompt, post } = await app("worker", calling, options);
  await page.say("pay");
  const [id] = page.asked();
  await page.chat.sendMessage({ text: "hi", messageId: page.chat.messages[0]!.id });
  expect([page.lines(), prompt()]).toEqual([["> hi", "< ok"], ["user: hi"]]);
  await post({ name: "approval", value: { id, approved: true } });
  await page.say("pay");
  expect([page.asked().length, paid]).toEqual([1, []]);
});

test("a message that waits for an approval shows after a reload", async () => {
  const { page, reloaded, calls } = await app("worker", calling, paying().options);
  await page.say("pay");
  const before = (await calls()).length;
  await page.say("hi");
  await until("the run has the message", async () => (await calls()).length > before);
  expect((await reloaded()).lines()).toEqual(["> pay", "< [pay approval-requested]", "> hi"]);
});

test("editing a message that still waits leaves the open answer alone", async () => {
  const { paid, options } = paying();
  const { page, prompt, reloaded } = await app("worker", calling, options);
  await page.say("pay");
  await page.say("typo");
  await page.chat.sendMessage({ text: "hi", messageId: page.chat.messages[2]!.id });
  await page.chat.addToolApprovalResponse({ id: page.asked()[0]!, approved: true });
  expect([page.lines(), paid]).toEqual([["> pay", "< [pay output-available]|ok", "> hi", "< ok"], [1]]);
  expect(prompt()).not.toContain("user: typo");
  expect((await reloaded()).lines()).toEqual(page.lines());
});

test("a tab that has missed a turn cannot regenerate by its old count", async () => {
  const { page, reloaded, model } = await app("worker", echo);
  await page.say("one");
  const stale = await reloaded();
  await page.say("two");
  await stale.chat.regenerate();
  expect([stale.chat.error?.message, stale.lines()]).toEqual([
    expect.stringContaining("changed elsewhere"),
    page.lines(),
  ]);
  expect(model.doStreamCalls).toHaveLength(2);
});

test("an edit reaches into an earlier journal, and to a turn that the model has forgotten", async () => {
  const { page, prompt, reloaded } = await app("worker", echo, { maxHistory: 2_000 });
  await Promise.all(Array.from({ length: 26 }, (_, index) => page.say(`m${index}`)));
  await page.chat.sendMessage({ text: "late", messageId: page.chat.messages[48]!.id });
  expect(prompt().slice(-3)).toEqual(["user: m23", "assistant: Re: m23", "user: late"]);
  await page.chat.sendMessage({ text: "early", messageId: page.chat.messages[2]!.id });
  expect(prompt()).toEqual(["user: early"]);
  expect((await reloaded()).lines()).toEqual(["> m0", "< Re: m0", "> early", "< Re: early"]);
});

test("a double click on regenerate ends with one answer", async () => {
  const { page, prompt, reloaded } = await app("worker", echo);
  await page.say("one");
  await Promise.all([page.chat.regenerate(), page.chat.regenerate()]);
  expect([page.chat.status, page.lines(), prompt()]).toEqual([
    "ready",
    ["> one", "< Re: one"],
    ["user: one"],
  ]);
  expect((await reloaded()).chat.messages).toEqual(page.chat.messages);
});

test("the route gets a message's headers, and a body that prepareAnswer refuses fails one answer", async () => {
  const prepareAnswer: ChatOptions["prepareAnswer"] = ({ body }) => {
    if (typeof body.temperature !== "number") throw new Error("No temperature");
    return { temperature: body.temperature };
  };
  const { page, model, requests } = await app("worker", echo, { prepareAnswer });
  await page.chat.sendMessage(
    { text: "one" },
    { body: { temperature: "hot" }, headers: { "X-User": "ada" } },
  );
  expect([page.chat.status, requests.map(({ headers }) => headers.get("X-User"))]).toEqual([
    "error",
    ["ada", "ada"],
  ]);
  await page.chat.regenerate({ body: { temperature: 0.5 } });
  expect([page.lines(), model.doStreamCalls[0]?.temperature]).toEqual([["> one", "< Re: one"], 0.5]);
});

test("a file's URL reaches a model that can read it", async () => {
  const model = scripted(function* () {
    yield "A cat";
  });
  Object.defineProperty(model, "supportedUrls", { value: { "image/*": [/./] } });
  const { page, reloaded } = await app("worker", echo, { model });
  const file = { type: "file", mediaType: "image/png", url: "http://127.0.0.1/cat.png" } as const;
  await page.chat.sendMessage({ text: "What is it?", files: [file] });
  expect(JSON.stringify(model.doStreamCalls[0]?.prompt)).toContain(file.url);
  expect((await reloaded()).chat.messages.map(({ parts }) => parts.at(0))).toEqual([
    file,
    { type: "step-start" },
  ]);
});

test("a tool's preliminary result shows while the tool runs", async () => {
  const gate = Promise.withResolvers<void>();
  const slow = tool({
    inputSchema,
    async *execute() {
      yield "busy";
      await gate.promise;
      yield "done";
    },
  });
  const { page } = await app("worker", calling, { tools: { slow } });
  const sending = page.say("slow");
  await page.shows("[slow output-available]");
  expect(page.chat.messages[1]?.parts[1]).toMatchObject({ output: "busy", preliminary: true });
  gate.resolve();
  await sending;
  expect(page.chat.messages[1]?.parts[1]).toMatchObject({ output: "done", preliminary: undefined });
});

test("an option of a newer SDK, a search for tools and the page's other options are refused by name", () => {
  const model = scripted(echo);
  expect(() => chat({ model, experimental_future: true } as ChatOptions)).toThrow("experimental_future");
  expect(() => chat({ model, tools: { find: toolSearch() } })).toThrow("toolSearch");
  expect(() => createChat(Chat, { url: "/", onToolCall() {} } as { url: string })).toThrow("onToolCall");
});
