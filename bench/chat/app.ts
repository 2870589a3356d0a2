/**
 * The measured app: a chat, and a plain job that writes the same answer.
 *
 * @module
 */

import type { Jobs } from "../../runtimes/app/app_jobs.ts";
import { chat, chatResponse } from "../../src/integrations/ai/mod.ts";
import { queue } from "../../src/mod.ts";
import { scripted } from "../../tests/surfaces/ai/model.ts";

const TOKEN_MS = 20;

/** Yields 50 tokens a second for this many seconds. The first one comes at once. */
async function* tokens(seconds: number): AsyncGenerator<string> {
  const endsAt = Date.now() + seconds * 1_000;
  do {
    yield "word ";
    await new Promise((resolve) => setTimeout(resolve, TOKEN_MS));
  } while (Date.now() < endsAt);
}

/** A message to the chat is the length of its answer in seconds. */
const chats = queue("chats").workflow(chat({ model: scripted(({ said }) => tokens(Number(said))) }));
const answers = queue<number>("answers").handle(async (job) => {
  for await (const text of tokens(job.body)) job.write(text);
});

export const OPTIONS = { queues: [chats, answers], streamSecret: "signs-stream-tokens", log: () => {} };

/** @param drains true if no worker runs the jobs. */
export async function route(jobs: Jobs, request: Request, drains: boolean): Promise<Response> {
  const [, kind, id = ""] = new URL(request.url).pathname.split("/");
  if (kind === "stream") return jobs.stream(request);
  const response =
    kind === "chats"
      ? await chatResponse(jobs, chats, id, request)
      : new Response(await jobs.streamToken(answers, (await jobs.enqueue(answers, Number(id))).id));
  if (drains && request.method === "POST") jobs.drainInBackground();
  return response;
}
