/**
 * One call of a tool, as the work of a step.
 *
 * @module
 */
import { asSchema, type ModelMessage, type Tool, type ToolResultPart } from "ai";
import type { Step } from "../src/define/run.ts";
import { InvalidOptionError, NotSupportedError } from "../src/errors.ts";
import type { ToolCall } from "./model_call.ts";
import type { AnswerOptions } from "./options.ts";

export type ToolOutput = ToolResultPart["output"];

/** Returns the step of a tool call, with its `idempotencyKey`. Pass the second argument of `execute`. */
export function stepOf(options: { readonly toolCallId: string }): Step {
  if ("eddyStep" in options) return options.eddyStep as Step;
  throw new InvalidOptionError("stepOf takes the second argument of a tool that eddy/ai has called");
}

/** Returns the tool's result for the page, and for the model. */
export async function callTool(
  { tools, toolsContext }: AnswerOptions,
  { toolCallId, toolName, input }: ToolCall,
  messages: ModelMessage[],
  step: Step,
): Promise<{ readonly shown: unknown; readonly output: ToolOutput }> {
  const tool = tools?.[toolName] as Tool | undefined;
  if (tool?.execute === undefined)
    throw new NotSupportedError(`Tool ${toolName} has no execute function. Tools cannot run in the browser`);
  const given: unknown = Reflect.get(toolsContext ?? {}, toolName);
  const checked = tool.contextSchema && (await asSchema(tool.contextSchema).validate?.(given));
  if (checked?.success === false) throw checked.error;
  const context = checked ? checked.value : given;
  const options = { toolCallId, messages, context, abortSignal: step.signal, eddyStep: step };
  let result = await tool.execute(input, options);
  if (result?.[Symbol.asyncIterator]) result = (await Array.fromAsync(result)).at(-1);
  const shown = JSON.parse(JSON.stringify(result) ?? "null");
  const output = await tool.toModelOutput?.({ toolCallId, input, output: result });
  const plain = { type: typeof shown === "string" ? "text" : "json", value: shown } as ToolOutput;
  return { shown, output: output ? JSON.parse(JSON.stringify(output)) : plain };
}
