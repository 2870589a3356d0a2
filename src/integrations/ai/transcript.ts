/**
 * Turns a chat's stream into the SDK's messages. Runs in the browser.
 *
 * @module
 */
import { isToolUIPart, readUIMessageStream, type UIMessage, type UIMessageChunk } from "ai";
import type { StreamPart } from "../../job/streams/parts.ts";
import type { Change, ChatChunk } from "./protocol.ts";

/** A change that the run has taken up, with its answer. A change without a message has no answer. */
export interface Turn extends Change {
  /** The index of its first part in the stream. */
  readonly at: number;
  readonly isRefused: boolean;
  /** The changes that have arrived during its approvals. */
  readonly queued: readonly Change[];
  readonly answer: UIMessage;
  /** Undefined while the answer is open. */
  readonly end: "finish" | "abort" | "error" | undefined;
  readonly error: Error | undefined;
}

/** Returns the id with which the run has received a change. */
export function idOfChange({ cut, message }: Change): string {
  return cut?.id ?? message?.id ?? "";
}

/** Returns the turns of a stream. It reads only the turn in which the parts have changed, and later ones. */
export async function readTurns(
  before: readonly Turn[],
  parts: readonly StreamPart<ChatChunk>[],
  changedFrom: number,
): Promise<Turn[]> {
  const index = before.findLastIndex(({ at }) => at < changedFrom);
  const found: (Change & { at: number; isRefused: boolean; queued: Change[]; chunks: UIMessageChunk[] })[] =
    [];
  for (let at = before[index]?.at ?? 0; at < parts.length; at += 1) {
    const part = parts[at] as StreamPart<ChatChunk>;
    const { chunks = [], queued = [] } = found.at(-1) ?? {};
    const last = chunks.at(-1);
    if (part.type === "text") {
      if (last?.type === "tool-input-delta") last.inputTextDelta += part.text;
      else if (last && "delta" in last) last.delta += part.text;
    } else if (part.value.type === "user" || part.value.type === "refused")
      found.push({ ...part.value, at, isRefused: part.value.type === "refused", queued: [], chunks: [] });
    else if (part.value.type === "queued") queued.push(part.value);
    else chunks.push({ ...part.value });
  }
  const turns = before.slice(0, Math.max(index, 0));
  for (const { chunks, ...turn } of found) turns.push({ ...turn, ...(await read(turn, chunks)) });
  return turns;
}

/** Returns the questions that are left after the turns, and after the changes that still wait. */
export function questionsOf(turns: readonly Turn[], waiting: readonly Change[]): (Change & Partial<Turn>)[] {
  const left: Change[] = [];
  const apply = (change: Change): void => {
    if (change.cut) left.splice(-(change.cut.turns ?? Infinity));
    if (change.message) left.push(change);
  };
  for (const turn of turns) if (!turn.isRefused) apply(turn);
  for (const change of waiting)
    if (!change.cut || change.cut.last === left.at(-1)?.message?.id) apply(change);
  return left;
}

async function read(
  change: Change,
  chunks: UIMessageChunk[],
): Promise<Pick<Turn, "answer" | "end" | "error">> {
  let answer: UIMessage = { id: `${idOfChange(change)}-answer`, role: "assistant", parts: [] };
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
  const ends = ["finish", "abort", "error"] as const;
  const end = change.message ? ends.find((one) => chunks.some(({ type }) => type === one)) : "finish";
  if (end) answer.parts = answer.parts.map(closed);
  if (error) answer.metadata = { ...Object(answer.metadata), error: error.message };
  return { answer, end, error };
}

/** Ends a part that a stop has left open. */
function closed(part: UIMessage["parts"][number]): UIMessage["parts"][number] {
  if (part.type === "text" || part.type === "reasoning") return { ...part, state: "done" };
  if (!isToolUIPart(part) || (part.state.startsWith("output") && !Object(part).preliminary)) return part;
  const { approval: _, output: _output, preliminary: _preliminary, ...call } = Object(part);
  return { ...call, state: "output-error", errorText: "Stopped" } as typeof part;
}
