/**
 * The options of an answer.
 *
 * @module
 */
import type { streamText, ToolSet } from "ai";
import type { RunStepOptions } from "../../define/run.ts";
import { invalid, validateValue, whole } from "../../util/validate.ts";

/** The options of `streamText` that work in a run. All others are refused, also those of a newer SDK. */
const ACCEPTED = [
  "model",
  "instructions",
  "system",
  "allowSystemInMessages",
  "output",
  "providerOptions",
  "maxOutputTokens",
  "temperature",
  "topP",
  "topK",
  "presencePenalty",
  "frequencyPenalty",
  "stopSequences",
  "seed",
  "reasoning",
  "headers",
  "timeout",
  "runtimeContext",
  "toolsContext",
  "tools",
  "toolChoice",
  "activeTools",
  "toolOrder",
  "toolApproval",
  "repairToolCall",
  "telemetry",
  "include",
  "includeRawChunks",
  "onWarning",
  "onError",
  "onStepError",
  "onAbort",
  "onStart",
  "onStepStart",
  "onChunk",
  "onStepEnd",
  "onStepFinish",
  "onEnd",
  "onFinish",
  "onLanguageModelCallStart",
  "onLanguageModelCallEnd",
  "experimental_download",
  "experimental_include",
  "experimental_onLanguageModelCallEnd",
  "experimental_onLanguageModelCallStart",
  "experimental_onStart",
  "experimental_onStepStart",
  "experimental_refineToolInput",
  "experimental_repairToolCall",
  "experimental_telemetry",
  "experimental_toolApprovalSecret",
  "experimental_transform",
  "_internal",
] as const;

type StreamOptions<Tools extends ToolSet> = Parameters<typeof streamText<Tools>>[0];

export type SdkOptions<Tools extends ToolSet = ToolSet> = Omit<
  StreamOptions<Tools>,
  Exclude<keyof StreamOptions<ToolSet>, (typeof ACCEPTED)[number]>
>;

/** The options of the SDK's `streamText`, except those of its own loop, and three of Eddy's. */
export type AnswerOptions<Tools extends ToolSet = ToolSet> = SdkOptions<Tools> & {
  /** The most model calls in one answer. Default 20. */
  readonly maxSteps?: number | undefined;
  /** The attempts of a model call, and of a tool call that a crash or a timeout has cut off. Default 4. */
  readonly maxAttempts?: number | undefined;
  /** The delays between those attempts. Default: the workflow's, which double from a second. */
  readonly backoff?: RunStepOptions["backoff"];
};

export interface AnswerSettings {
  /** Call it only in steps, because it may read and throw. */
  readonly sdk: () => SdkOptions | Promise<SdkOptions>;
  readonly step: { readonly maxAttempts: number; readonly backoff: RunStepOptions["backoff"] };
  readonly maxSteps: number;
}

export const OPTIONS_PURPOSE = "for eddy/ai";

export function resolveAnswerOptions<Tools extends ToolSet>(options: AnswerOptions<Tools>): AnswerSettings {
  const { maxSteps = 20, maxAttempts = 4, backoff, ...sdk } = options as unknown as AnswerOptions;
  checkSdkOptions(sdk);
  validateValue("maxSteps", whole(1), maxSteps, OPTIONS_PURPOSE);
  return { sdk: () => sdk, step: { maxAttempts, backoff }, maxSteps };
}

export function checkSdkOptions(sdk: SdkOptions): SdkOptions {
  const refused = Object.keys(sdk).find((name) => !(ACCEPTED as readonly string[]).includes(name));
  if (refused !== undefined)
    throw invalid(
      "option",
      refused,
      OPTIONS_PURPOSE,
      "it is not supported. The run has maxSteps and maxAttempts",
    );
  if (!sdk.model)
    throw invalid("model", sdk.model, OPTIONS_PURPOSE, "expected a model, in options that are no promise");
  // The SDK keeps the tools that a search has found only within one call of streamText.
  for (const [name, tool] of Object.entries(sdk.tools ?? {}))
    if (tool.deferLoading || Symbol.for("vercel.ai.toolSearch") in tool)
      throw invalid("tool", name, OPTIONS_PURPOSE, "toolSearch and deferLoading are not supported");
  return sdk;
}
