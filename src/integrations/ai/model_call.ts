/**
 * One call of the model, as the work of a step.
 *
 * @module
 */
import { type ModelMessage, streamText, type ToolSet, toUIMessageChunk, type UIMessageChunk } from "ai";
import type { Run } from "../../define/run.ts";
import { describeThrown, NotSupportedError, PermanentError } from "../../errors.ts";
import type { AnswerOptions } from "./options.ts";

export interface ToolCall {
  readonly toolCallId: string;
  readonly toolName: string;
  readonly input: unknown;
  /** Set if the user has to approve the call. */
  readonly request?: Extract<UIMessageChunk, { type: "tool-approval-request" }> | undefined;
}

export interface Reply {
  readonly messages: ModelMessage[];
  /** The tool calls that have no result yet. */
  readonly calls: ToolCall[];
}

export class ModelCall {
  /** The text that the stream has of this call. A replay does not restore it. */
  text = "";
  readonly #run: Pick<Run, "write">;
  /** The last delta that was written, without its text. */
  #delta: string | undefined;

  constructor(run: Pick<Run, "write">) {
    this.#run = run;
  }

  async attempt(options: AnswerOptions, messages: ModelMessage[], signal: AbortSignal): Promise<Reply> {
    this.text = "";
    try {
      return await this.#stream(options, messages, signal);
    } catch (error) {
      // Only a step that is stopped keeps what it has written.
      if (signal.reason?.name !== "AbortError") this.text = "";
      const isFinal = (error as { isRetryable?: boolean } | undefined)?.isRetryable === false;
      throw isFinal ? new PermanentError(describeThrown(error), { cause: error }) : error;
    }
  }

  async #stream(options: AnswerOptions, messages: ModelMessage[], abortSignal: AbortSignal): Promise<Reply> {
    // Without `execute`, the SDK checks inputs and asks for approvals, but runs no tool.
    const declared = Object.entries(options.tools ?? {}).map(([name, { execute: _, ...tool }]) => [
      name,
      tool,
    ]);
    const tools: ToolSet = Object.fromEntries(declared);
    const result = streamText({ onError() {}, ...options, tools, messages, abortSignal, maxRetries: 0 });
    const calls = new Map<string, ToolCall>();
    for await (const part of result.stream) {
      abortSignal.throwIfAborted();
      if (part.type === "error") throw part.error;
      if (part.type === "abort") throw new Error(`The model call was aborted: ${part.reason}`);
      const chunk = toUIMessageChunk(part, { tools, sendSources: true, sendStart: false, sendFinish: false });
      if (chunk?.type === "tool-input-available" && !chunk.providerExecuted) {
        const { toolCallId, toolName, input } = chunk;
        if (calls.has(toolCallId)) throw new Error(`The model's reply has two tool calls "${toolCallId}"`);
        calls.set(toolCallId, { toolCallId, toolName, input });
      }
      if (chunk?.type === "tool-output-denied") calls.delete(chunk.toolCallId);
      if (chunk?.type === "tool-approval-request") {
        const call = calls.get(chunk.toolCallId);
        if (!call) throw new NotSupportedError("eddy/ai cannot approve a tool that the provider runs");
        if (!chunk.isAutomatic) calls.set(chunk.toolCallId, { ...call, request: chunk });
      }
      if (chunk && !(chunk.type === "tool-approval-request" && !chunk.isAutomatic)) this.#write(chunk);
    }
    const reason = await result.finishReason;
    if (reason === "error" || (calls.size > 0 && reason !== "stop" && reason !== "tool-calls"))
      throw new Error(`The model's reply is incomplete. Its finish reason is "${reason}"`);
    return { messages: withoutApprovals(await result.responseMessages), calls: [...calls.values()] };
  }

  /** Writes the deltas of one part as one chunk with an empty text, followed by plain text. */
  #write(chunk: UIMessageChunk): void {
    const field = chunk.type === "tool-input-delta" ? "inputTextDelta" : "delta";
    const text: string | undefined = Reflect.get(chunk, field);
    const head = text === undefined ? chunk : { ...chunk, [field]: "" };
    const delta = text === undefined ? undefined : JSON.stringify(head);
    if (delta === undefined || delta !== this.#delta) this.#run.write(head);
    this.#delta = delta;
    if (text) this.#run.write(text);
    if (chunk.type === "text-delta") this.text += text;
  }
}

/**
 * Returns the messages as plain JSON. The SDK would take an approval in them as a request to run its tool.
 */
function withoutApprovals(messages: readonly { readonly content: unknown }[]): ModelMessage[] {
  const plain: { content: { type: string }[] }[] = JSON.parse(JSON.stringify(messages));
  for (const one of plain) one.content = one.content.filter(({ type }) => !type.startsWith("tool-approval"));
  return plain.filter(({ content }) => content.length > 0) as ModelMessage[];
}
