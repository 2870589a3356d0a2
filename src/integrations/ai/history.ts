/**
 * The model's memory of a chat, and the ways in which it gets smaller.
 *
 * @module
 */
import type { ModelMessage } from "ai";

/** A question and its answer. A stored turn may have no id. */
export interface HistoryTurn {
  readonly id: string | undefined;
  readonly messages: ModelMessage[];
}

type Part = Exclude<ModelMessage["content"], string>[number];
type Change = (part: Part, role: ModelMessage["role"]) => Part | [];

const REMOVED = "This was removed to shorten the conversation";

/** The ways to shorten a history that a provider refuses. They apply on top of each other, mildest first. */
const LOSSES: readonly ((turns: HistoryTurn[]) => HistoryTurn[])[] = [
  (turns) => turns.map((turn) => changed(turn, unbound)),
  (turns) => turns.map((turn) => (turn.messages.length > 1 ? turn : { ...turn, messages: [] })),
  (turns) => turns.map((turn) => changed(turn, withoutBulk)),
  (turns) => turns.slice(Math.ceil(turns.length / 2)),
  (turns) => turns.slice(Math.ceil((turns.length * 3) / 4)),
  () => [],
];

/** Returns the turns after this many losses, or undefined if there are not so many. The last turn stays. */
export function shrunk(turns: readonly HistoryTurn[], losses: number): HistoryTurn[] | undefined {
  if (losses > LOSSES.length) return undefined;
  if (losses === 0) return [...turns];
  const earlier = LOSSES.slice(0, losses).reduce((left, lose) => lose(left), turns.slice(0, -1));
  return [...earlier, changed(turns.at(-1) as HistoryTurn, unbound)];
}

/** Returns half of the limit, so that prompt caches can match for many turns. The last turn may fill it all. */
export function trimmed(all: readonly HistoryTurn[], maxLength: number): HistoryTurn[] {
  const turns = all.map((turn) => changed(turn, unbound));
  let excess = lengthOfTurns(turns) - maxLength / 2;
  for (const [index, turn] of turns.entries()) {
    if (excess <= 0) break;
    const small = changed(turn, (part) => (part.type === "tool-result" ? withoutBulk(part) : part));
    turns[index] = lengthOfTurns([small]) > maxLength / 2 ? excerpt(small, maxLength / 8) : small;
    excess -= lengthOfTurns([turn]) - lengthOfTurns([turns[index]]);
  }
  while (excess > 0 && (turns.length > 1 || excess > maxLength / 2))
    excess -= lengthOfTurns(turns.splice(0, 1));
  return turns;
}

export function lengthOfTurns(turns: readonly HistoryTurn[]): number {
  return turns.reduce((sum, turn) => sum + JSON.stringify(turn).length, 0);
}

/** Returns the tool calls that have no result. */
export function openCalls(messages: readonly ModelMessage[]): Extract<Part, { type: "tool-call" }>[] {
  const open = new Map<string, Extract<Part, { type: "tool-call" }>>();
  for (const part of messages.flatMap(partsOf)) {
    if (part.type === "tool-call") open.set(part.toolCallId, part);
    if (part.type === "tool-result") open.delete(part.toolCallId);
  }
  return [...open.values()];
}

/** Providers refuse a call without a result. */
export function withoutOpenCalls(messages: readonly ModelMessage[]): ModelMessage[] {
  const open: Part[] = openCalls(messages);
  return mapParts(messages, (part) => (open.includes(part) ? [] : part));
}

/** Leaves out the messages that become empty. */
export function mapParts(messages: readonly ModelMessage[], change: Change): ModelMessage[] {
  return messages.flatMap((message) => {
    if (typeof message.content === "string") return message;
    const content = partsOf(message).flatMap((part) => change(part, message.role));
    return content.length === 0 ? [] : ({ ...message, content } as ModelMessage);
  });
}

function partsOf({ content }: ModelMessage): Part[] {
  return typeof content === "string" ? [{ type: "text", text: content }] : content;
}

function changed(turn: HistoryTurn, change: Change): HistoryTurn {
  return { ...turn, messages: mapParts(turn.messages, change) };
}

/**
 * Anthropic binds reasoning to everything before it, and OpenAI binds the ids of its items to their
 * reasoning. So a history that changes loses both, and the calls that the provider has run.
 */
function unbound(part: Part, role: ModelMessage["role"]): Part | [] {
  const isOwnCall = part.type === "tool-call" && !part.providerExecuted;
  if (role === "assistant" && part.type !== "text" && part.type !== "file" && !isOwnCall) return [];
  const { providerOptions: _, ...rest } = part as Part & { providerOptions?: unknown };
  return rest as Part;
}

function withoutBulk(part: Part): Part {
  if (part.type === "file") return { type: "text", text: `[A file. ${REMOVED}]` };
  // A short result saves nothing, and may be the only trace of a payment.
  const isLong = part.type === "tool-result" && JSON.stringify(part.output).length > 200;
  return isLong ? { ...part, output: { type: "text", value: REMOVED } } : part;
}

/** Returns the beginnings of the question's text and of the answer's. */
function excerpt(turn: HistoryTurn, length: number): HistoryTurn {
  const messages = (["user", "assistant"] as const).flatMap((role) => {
    const parts = turn.messages.filter((one) => one.role === role).flatMap(partsOf);
    const text = parts.flatMap((part) => (part.type === "text" ? part.text : [])).join("\n");
    const content = text.length > length ? `${text.slice(0, length).toWellFormed()}… [${REMOVED}]` : text;
    return { role, content: content.trim() || `[${REMOVED}]` };
  });
  return { ...turn, messages };
}
