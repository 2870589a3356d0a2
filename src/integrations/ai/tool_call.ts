/**
 * One call of a tool, as the work of a step.
 *
 * @module
 */
import {
  asSchema,
  getToolTimeoutMs,
  type ModelMessage,
  type Tool,
  type ToolResultPart,
  type UIMessageChunk,
} from "ai";
import type { Step } from "../../define/run.ts";
import { InvalidOptionError, NotSupportedError, TooLargeError } from "../../errors.ts";
import { MOST_OUTPUT, storedForm } from "../../job/streams/chunks.ts";
import type { ToolCall } from "./model_call.ts";
import type { AnswerOptions } from "./options.ts";

export type ToolOutput = ToolResultPart["output"];

export interface ToolResult {
  /** The result for the page, as plain JSON. */
  readonly shown: unknown;
  /** Set if the tool gives the model something else. */
  readonly output?: ToolOutput;
}

export function chunkOf(toolCallId: string, { shown }: ToolResult): UIMessageChunk {
  return { type: "tool-output-available", toolCallId, output: shown };
}

export function outputOf({ shown, output }: ToolResult): ToolOutput {
  return output ?? ({ type: typeof shown === "string" ? "text" : "json", value: shown } as ToolOutput);
}

/** Returns the step of a tool call, with its `idempotencyKey`. Pass the second argument of `execute`. */
export function stepOf(options: { readonly toolCallId: string }): Step {
  if ("eddyStep" in options) return options.eddyStep as Step;
  throw new InvalidOptionError("stepOf takes the second argument of a tool that eddy/ai has called");
}

/** @throws {TooLargeError} if the result would not fit into one write to the stream. */
export async function callTool(
  { tools, toolsContext, timeout }: AnswerOptions,
  { toolCallId, toolName, input }: ToolCall,
  messages: ModelMessage[],
  step: Step,
): Promise<ToolResult> {
  const tool = tools?.[toolName] as Tool | undefined;
  if (tool === undefined) throw new NotSupportedError(`Tool ${toolName} no longer exists`);
  if (tool.execute === undefined)
    throw new NotSupportedError(`Tool ${toolName} has no execute function. Tools cannot run in the browser`);
  const given: unknown = Reflect.get(toolsContext ?? {}, toolName);
  const checked = tool.contextSchema && (await asSchema(tool.contextSchema).validate?.(given));
  if (checked?.success === false) throw checked.error;
  const context = checked ? checked.value : given;
  const ms = getToolTimeoutMs(timeout, toolName);
  const abortSignal =
    ms === undefined ? step.signal : AbortSignal.any([step.signal, AbortSignal.timeout(ms)]);
  const options = { toolCallId, messages, context, abortSignal, eddyStep: step };
  let result = await tool.execute(input, options);
  if (result?.[Symbol.asyncIterator]) result = (await Array.fromAsync(result)).at(-1);
  const shown = JSON.parse(JSON.stringify(result) ?? "null");
  if (storedForm(chunkOf(toolCallId, { shown }), "run.write").length > MOST_OUTPUT)
    throw new TooLargeError(`Tool ${toolName} has run, but its result has over ${MOST_OUTPUT} characters`);
  const output = await tool.toModelOutput?.({ toolCallId, input, output: result });
  return { shown, ...(output && { output: JSON.parse(JSON.stringify(output)) }) };
}
