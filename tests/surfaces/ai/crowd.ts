/**
 * Chats whose last answers end only when all of them have begun.
 *
 * @module
 */
import type { Jobs } from "../../../runtimes/app/app_jobs.ts";
import { chat, chatResponse } from "../../../src/integrations/ai/mod.ts";
import { queue } from "../../../src/mod.ts";
import { scripted } from "./model.ts";

export const CHATS = 100;

const seen = { answers: 0, together: 0, logs: [] as string[] };
const model = scripted(async function* ({ said }) {
  model.doStreamCalls.length = 0;
  if (said === "together") seen.together += 1;
  while (said === "together" && seen.together < CHATS) await new Promise((wake) => setTimeout(wake, 200));
  yield "x".repeat(2_000);
  seen.answers += 1;
});
const chats = queue("chats").workflow(chat({ model }), { concurrency: CHATS });

export const OPTIONS = {
  queues: [chats],
  streamSecret: "secret",
  log: (level: string, message: string) => {
    if (level === "warn" || level === "error" || message.includes("memory")) seen.logs.push(message);
  },
};

export type Seen = typeof seen & { readonly running: number; readonly ready: number };

export async function route(jobs: Jobs, request: Request): Promise<Response> {
  const id = new URL(request.url).pathname.slice(1);
  if (id !== "seen") return chatResponse(jobs, chats, id, request);
  return Response.json({ ...seen, ...(await jobs.counts(chats)) });
}
