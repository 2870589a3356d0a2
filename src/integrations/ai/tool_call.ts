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
import { jsonOf } from "../../define/json_refusals.ts";
import type { Step } from "../../define/run.ts";
import { InvalidOptionError, NotSupportedError, TooLargeError } from "../../errors.ts";
import { MAX_OUTPUT, storedForm } from "../../job/streams/chunks.ts";
import type { SdkOptions } from "./options.ts";

export interface ToolCall {
  readonly toolCallId: string;
  readonly toolName: string;
  readonly input: unknown;
  /** The SDK repeats a call's metadata in its result. */
  readonly providerOptions?: ToolResultPart["providerOptions"];
  /** Set if the user has to approve the call. */
  readonly request?: Extract<UIMessageChunk, { type: "tool-approval-request" }> | undefined;
}

export type ToolOutput = ToolResultPart["output"];

export interface ToolResult {
  /** The result for the page, as plain JSON. */
  readonly shown: unknown;
  /** Set if the tool gives the model something else. */
  readonly output?: ToolOutput;
}

export function chunkOf(call: ToolCall, { shown }: ToolResult): UIMessageChunk {
  return { type: "tool-output-available", ...fieldsOf(call), output: shown };
}

/** Returns the fields that the chunk of a result repeats. The SDK leaves out the metadata after an approval. */
export function fieldsOf({ toolCallId, providerOptions, request }: ToolCall): Pick<ToolCall, "toolCallId"> {
  return { toolCallId, ...(providerOptions && !request && { providerMetadata: providerOptions }) };
}

export function outputOf({ shown, output }: ToolResult): ToolOutput {
  return output ?? ({ type: typeof shown === "string" ? "text" : "json", value: shown } as ToolOutput);
}

/** Returns the step of a tool call, with its `idempotencyKey`. Pass the second argument of `execute`. */
export function stepOf(options: { readonly toolCallId: string }): Step {
  if ("eddyStep" in options) return options.eddyStep as Step;
  throw new InvalidOptionError("stepOf takes the second argument of a tool that eddy/ai has called");
}

/**
 * @param onPreliminary gets each value that the tool yields.
 * @throws {TooLargeError} if the result would not fit into one write to the stream.
 */
export async function callTool(
  { tools, toolsContext, timeout }: SdkOptions,
  call: ToolCall,
  messages: ModelMessage[],
  step: Step,
  onPreliminary: (output: unknown) => void,
): Promise<ToolResult> {
  const { toolCallId, toolName, input } = call;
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
  if (result?.[Symbol.asyncIterator]) {
    const outputs: AsyncIterable<unknown> = result;
    result = undefined;
    for await (result of outputs) onPreliminary(result);
  }
  const shown = JSON.parse(
    jsonOf(`Tool ${toolName} has run, but its result`, result, { maxLength: MAX_OUTPUT }) ?? "null",
  );
  if (storedForm(chunkOf(call, { shown }), "run.write").length > MAX_OUTPUT)
    throw new TooLargeError(`Tool ${toolName} has run, but its result has over ${MAX_OUTPUT} characters`);
  const output = await tool.toModelOutput?.({ toolCallId, input, output: result });
  return {
    shown,
    ...(output && { output: JSON.parse(jsonOf(`The output of tool ${toolName}`, output, {}) as string) }),
  };
}
