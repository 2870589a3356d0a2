/**
 * Turns a chat's stream into the SDK's messages. Runs in the browser.
 *
 * @module
 */
import { isToolUIPart, readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai";
import type { StreamPart } from "../../job/streams/parts.ts";
import type { ChatChunk } from "./protocol.ts";

export interface Turn {
  /** The index of its first part in the stream. */
  readonly at: number;
  readonly question: UIMessage;
  readonly answer: UIMessage;
  readonly hasEnded: boolean;
  readonly error: Error | undefined;
}

/** Returns the turns of a stream. It reads only the turn in which the parts have changed, and later ones. */
export async function readTurns(
  before: readonly Turn[],
  parts: readonly StreamPart<ChatChunk>[],
  changedFrom: number,
): Promise<Turn[]> {
  const index = before.findLastIndex(({ at }) => at < changedFrom);
  const found: { at: number; question: UIMessage; chunks: UIMessageChunk[] }[] = [];
  for (let at = before[index]?.at ?? 0; at < parts.length; at += 1) {
    const part = parts[at] as StreamPart<ChatChunk>;
    const chunks = found.at(-1)?.chunks ?? [];
    const last = chunks.at(-1);
    if (part.type === "text") {
      if (last?.type === "tool-input-delta") last.inputTextDelta += part.text;
      else if (last && "delta" in last) last.delta += part.text;
    } else if (part.value.type === "user") found.push({ at, question: part.value.message, chunks: [] });
    else chunks.push({ ...part.value });
  }
  const turns = before.slice(0, Math.max(index, 0));
  for (const { at, question, chunks } of found)
    turns.push({ at, question, ...(await read(question, chunks)) });
  return turns;
}

async function read(question: UIMessage, chunks: UIMessageChunk[]): Promise<Omit<Turn, "at" | "question">> {
  let answer: UIMessage = { id: `${question.id}-answer`, role: "assistant", parts: [] };
  let error: Error | undefined;
  const stream = new ReadableStream<UIMessageChunk>({
    start(controller) {
      for (const chunk of chunks) controller.enqueue(chunk);
      controller.close();
    },
  });
  const onError = (thrown: unknown): void => {
    error = thrown as Error;
  };
  for await (answer of readUIMessageStream({ message: { ...answer, parts: [] }, stream, onError }));
  const hasEnded = chunks.some(({ type }) => type === "finish" || type === "abort" || type === "error");
  if (hasEnded) answer.parts = answer.parts.map(closed);
  if (error) answer.metadata = { error: error.message };
  return { answer, hasEnded, error };
}

/** Ends a part that a stop has left open. */
function closed(part: UIMessage["parts"][number]): UIMessage["parts"][number] {
  if (part.type === "text" || part.type === "reasoning") return { ...part, state: "done" };
  if (!isToolUIPart(part) || part.state.startsWith("output")) return part;
  const { approval: _, ...call } = part;
  return { ...call, state: "output-error", errorText: "Stopped" } as typeof part;
}
