/**
 * A chat with a mock model on the memory broker, and its pages.
 *
 * @module
 */
import { z } from "zod";
import { MemoryBroker } from "../../../adapters/memory.ts";
import { createJobs, queue } from "../../../runtimes/app/mod.ts";
import { type ChatOptions, chat, chatResponse } from "../../../src/integrations/ai/mod.ts";
import { call, type Script, scripted } from "./model.ts";
import { openChat } from "./page.ts";

export const inputSchema = z.object({});
const ALL: { allowEdits?: boolean; allowFiles?: boolean } = { allowEdits: true, allowFiles: true };
const cleanups: (() => unknown)[] = [];

/** Call after each test. */
export async function closeApps() {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
}

export const echo: Script = function* ({ said }) {
  yield* ["Re: ", said];
};

/** Calls the tools that the user names. */
export const calling: Script = function* ({ said, hasResults }) {
  if (hasResults || said === "hi") yield "ok";
  else yield* said.split(" ").map((name) => call(name));
};

export async function app(host: string, script: Script, options: Partial<ChatOptions> = {}, allowed = ALL) {
  const model = scripted(script);
  const chats = queue("chats").workflow(
    chat(() => {
      if (options.instructions === "throw") throw new Error("Broken options");
      return { model, backoff: () => 1, ...options };
    }),
  );
  const logs: string[] = [];
  const memory = new MemoryBroker({ now: () => performance.now(), wallNow: Date.now });
  const jobs = createJobs({
    queues: [chats],
    broker: () => memory.connect(),
    streamSecret: "secret",
    grace: 0,
    log: (_, message) => void logs.push(message),
  });
  let isOver = false;
  const cron = async () => {
    for (; !isOver; await Bun.sleep(10)) await jobs.drain();
  };
  const draining = host === "cron" ? cron() : undefined;
  if (host === "worker") await jobs.start();
  cleanups.push(async () => {
    isOver = true;
    await jobs.close();
    await draining;
    await jobs.close();
  });
  const requests: Request[] = [];
  const route = (request: Request) =>
    chatResponse(jobs, chats, "c", requests[requests.push(request) - 1]!, allowed);
  const open = (through = route, init: Parameters<typeof openChat>[1] = {}) => {
    const page = openChat(through, init);
    cleanups.push(page.chat.dispose);
    return page;
  };
  const post = (body: unknown, type = "application/json") =>
    route(
      new Request("http://app.test/", {
        method: "POST",
        headers: { "content-type": type },
        body: JSON.stringify(body),
      }),
    );
  /** Returns the last prompt, with one line for each part. */
  const prompt = () =>
    model.doStreamCalls.at(-1)!.prompt.flatMap(({ role, content }) =>
      (typeof content === "string" ? [] : content).map((part) => {
        if (part.type === "tool-result") return Object.values(part.output).join(" ").trim();
        return part.type === "text" ? `${role}: ${part.text}` : part.type;
      }),
    );
  const calls = async () => (await jobs.find(chats, "c"))?.run?.calls ?? [];
  const reloaded = async () => {
    const page = open();
    await page.chat.resumeStream();
    return page;
  };
  return { jobs, chats, model, logs, requests, route, open, reloaded, post, prompt, calls, page: open() };
}
