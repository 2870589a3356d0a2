/**
 * One call of the model, as the work of a step.
 *
 * @module
 */

import {
  type FinishReason,
  type LanguageModelUsage,
  type ModelMessage,
  streamText,
  type ToolSet,
  toUIMessageChunk,
  type UIMessageChunk,
} from "ai";
import type { Run } from "../../define/run.ts";
import { describeThrown, NotSupportedError, PermanentError } from "../../errors.ts";
import { isPermanent } from "../../job/running/permanent_errors.ts";
import { parseHttpDate } from "../../util/http_date.ts";
import {
  callbacksOfCall,
  type ModelPart,
  needsRecording,
  notify,
  type RecordedStep,
  type Recording,
  record,
  replay,
} from "./callbacks.ts";
import { mapParts, openCalls } from "./history.ts";
import type { SdkOptions } from "./options.ts";
import type { ToolCall } from "./tool_call.ts";

/** The longest `Retry-After` that a user is made to wait for. A longer one ends the answer. */
const MAX_WAIT_MS = 600_000;

/** A stored reply may have only the first two fields. */
export interface ModelReply {
  readonly messages: ModelMessage[];
  /** The tool calls that have no result yet. */
  readonly calls: ToolCall[];
  readonly finishReason?: FinishReason;
  readonly usage?: LanguageModelUsage;
  /** True if the model must be called again, also without `calls`. */
  readonly goesOn?: boolean;
  /** The number of losses after which the provider has accepted the prompt. */
  readonly losses?: number;
  /** Set if callbacks need it. The journal thus decides whether they get a step, and a deploy may add one. */
  readonly recording?: Recording;
}

/** The provider has asked for a pause. */
interface ProviderPause {
  readonly waitMs: number;
  /** The attempt of its step. */
  readonly attempt: number;
}

interface ModelQuestion {
  /** Returns the prompt after this many losses, or undefined if it cannot lose so much. */
  prompt(losses: number): ModelMessage[] | undefined;
  /** The messages of this answer so far. */
  readonly answered: readonly ModelMessage[];
  readonly earlier: readonly RecordedStep[];
  readonly stepNumber: number;
}

interface CallAttempt {
  readonly signal: AbortSignal;
  /** Its number within its step. */
  readonly attempt: number;
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

type FailedStep = Parameters<NonNullable<SdkOptions["onStepError"]>>[0];

export class ModelCall {
  /** The text that the stream has of this call. A replay does not restore it. */
  text = "";
  readonly #run: Pick<Run, "write">;
  readonly #question: ModelQuestion;
  /** The last delta that was written, without its text. */
  #delta: string | undefined;
  #hasWritten = false;
  #failedStep: FailedStep | undefined;

  constructor(run: Pick<Run, "write">, question: ModelQuestion) {
    this.#run = run;
    this.#question = question;
  }

  async attempt(
    sdk: SdkOptions,
    { signal, attempt, isFirst, isLast }: CallAttempt,
  ): Promise<ModelReply | ProviderPause> {
    [this.text, this.#hasWritten, this.#failedStep] = ["", false, undefined];
    const { prompt, stepNumber, earlier } = this.#question;
    let refused = "";
    let error: unknown;
    const isFinal = (): boolean =>
      isLast || !isRetryable(error) || isPermanent(error) || (retryAfterMs(error) ?? 0) > MAX_WAIT_MS;
    for (let losses = 0, messages = prompt(0); messages; messages = prompt(++losses)) {
      if (losses > 0 && JSON.stringify(messages) === refused) continue;
      try {
        const reply = await this.#stream(sdk, messages, signal, !isFirst || losses > 0);
        return losses > 0 ? { ...reply, losses } : reply;
      } catch (thrown) {
        [error, refused] = [thrown, JSON.stringify(messages)];
      }
      if (this.#hasWritten || !isFinal() || !blamesPrompt(error)) break;
    }
    // Only a step that is stopped keeps what it has written.
    if (signal.reason?.name !== "AbortError") this.text = "";
    if (signal.aborted && signal.reason?.name !== "TimeoutError") throw error;
    if (!isFinal()) {
      const waitMs = this.#hasWritten ? undefined : retryAfterMs(error);
      if (waitMs === undefined) throw error;
      return { waitMs, attempt };
    }
    const failed = this.#failedStep as FailedStep | undefined;
    if (failed && sdk.onStepError)
      await notify(sdk.onStepError, { ...failed, stepNumber, steps: await replay(sdk, earlier) });
    await notify(sdk.onChunk, { chunk: { type: "error", error } });
    await notify(sdk.onError, { error });
    throw isLast || isPermanent(error) ? error : new PermanentError(describeThrown(error), { cause: error });
  }

  async #stream(
    sdk: SdkOptions,
    messages: ModelMessage[],
    abortSignal: AbortSignal,
    isRepeat: boolean,
  ): Promise<ModelReply> {
    // Without `execute`, the SDK checks inputs and asks for approvals, but runs no tool.
    const declared = Object.entries(sdk.tools ?? {}).map(([name, { execute: _, ...tool }]) => [name, tool]);
    const tools: ToolSet = Object.fromEntries(declared);
    const { earlier, stepNumber, answered } = this.#question;
    const result = streamText({
      ...sdk,
      ...callbacksOfCall(sdk, earlier, stepNumber, isRepeat),
      onStepError: (event) => {
        this.#failedStep = event;
      },
      tools,
      messages,
      abortSignal,
      maxRetries: 0,
    });
    const calls = new Map<string, ToolCall>();
    const parts: ModelPart[] | undefined = needsRecording(sdk) ? [] : undefined;
    for await (const part of result.stream) {
      abortSignal.throwIfAborted();
      if (part.type === "error") throw part.error;
      if (part.type === "abort") throw new Error(`The model call was aborted: ${part.reason}`);
      if (parts) record(parts, part);
      const chunk = toUIMessageChunk(part, { tools, sendSources: true, sendStart: false, sendFinish: false });
      if (chunk?.type === "tool-input-available" && !chunk.providerExecuted) {
        const { toolCallId, toolName, input, providerMetadata: providerOptions } = chunk;
        if (calls.has(toolCallId)) throw new Error(`The model's reply has two tool calls "${toolCallId}"`);
        calls.set(toolCallId, { toolCallId, toolName, input, ...(providerOptions && { providerOptions }) });
      }
      if (chunk?.type === "tool-output-denied") calls.delete(chunk.toolCallId);
      if (chunk?.type === "tool-approval-request") {
        const call = calls.get(chunk.toolCallId);
        if (!call) throw new NotSupportedError("eddy/ai cannot approve a tool that the provider runs");
        if (!chunk.isAutomatic) calls.set(chunk.toolCallId, { ...call, request: chunk });
      }
      if (chunk && !(chunk.type === "tool-approval-request" && !chunk.isAutomatic)) this.#write(chunk);
    }
    const { finishReason, usage: counted, model, response } = await result.finalStep;
    if (finishReason === "error" || finishReason === "interrupted")
      throw new Error(`The model's reply is incomplete. Its finish reason is "${finishReason}"`);
    // The SDK would take an approval in the history as a request to run its tool.
    const added = mapParts(JSON.parse(JSON.stringify(response.messages)), (part) =>
      part.type.startsWith("tool-approval") ? [] : part,
    );
    // After any other end, such as the limit of tokens, the SDK runs only what the user approves.
    const mayRun = finishReason === "stop" || finishReason === "tool-calls";
    const isPaused = openCalls([...answered, ...added]).some(
      ({ toolName, providerExecuted }) =>
        providerExecuted && tools[toolName]?.type === "provider" && tools[toolName].supportsDeferredResults,
    );
    const kept = [...calls.values()].filter(({ request }) => mayRun || request);
    const isSkipped = (id: string): boolean => calls.has(id) && !kept.includes(calls.get(id) as ToolCall);
    return {
      messages: mapParts(added, (part) =>
        part.type === "tool-call" && isSkipped(part.toolCallId) ? [] : part,
      ),
      calls: kept,
      finishReason,
      usage: JSON.parse(JSON.stringify({ ...counted, raw: undefined })),
      // The SDK gives invalid and denied calls their results. The model has yet to read those.
      goesOn: calls.size === 0 && (isPaused || added.at(-1)?.role === "tool"),
      ...(parts && { recording: { model, parts } }),
    };
  }

  /** Writes the deltas of one part as one chunk with an empty text, followed by plain text. */
  #write(chunk: UIMessageChunk): void {
    const field = chunk.type === "tool-input-delta" ? "inputTextDelta" : "delta";
    const text: string | undefined = Reflect.get(chunk, field);
    const head = text === undefined ? chunk : { ...chunk, [field]: "" };
    const delta = text === undefined ? undefined : JSON.stringify(head);
    if (delta === undefined || delta !== this.#delta) this.#run.write(head);
    this.#delta = delta;
    this.#hasWritten = true;
    if (text) this.#run.write(text);
    if (chunk.type === "text-delta") this.text += text;
  }
}

function isRetryable(error: unknown): boolean {
  return Object(error).isRetryable !== false;
}

/**
 * True if a smaller prompt may be accepted. OpenAI replies with 404 to the id of an item that has expired.
 */
function blamesPrompt(error: unknown): boolean {
  const { statusCode, name } = Object(error);
  return (
    [400, 404, 413, 422].includes(statusCode) || /^AI_(Download|UnsupportedFunctionality)Error$/.test(name)
  );
}

/**
 * Returns the pause that the provider has asked for. The gateway's errors have the response as their cause.
 */
function retryAfterMs(error: unknown): number | undefined {
  const { responseHeaders, cause } = Object(error);
  const { "retry-after-ms": exact, "retry-after": after = "" } =
    responseHeaders ?? cause?.responseHeaders ?? {};
  const given = [
    Number.parseFloat(exact),
    Number.parseFloat(after) * 1_000,
    parseHttpDate(after) - Date.now(),
  ];
  const ms = given.find((one) => !Number.isNaN(one));
  return ms !== undefined && ms >= 0 ? Math.ceil(ms) : undefined;
}
