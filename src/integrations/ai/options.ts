/**
 * The options of an answer.
 *
 * @module
 */
import type { streamText, ToolSet } from "ai";
import type { RunStepOptions } from "../../define/run.ts";
import { invalid, validateValue, whole } from "../../util/validate.ts";

/** These options of `streamText` control its own loop over model calls and tools, which the run replaces. */
const REFUSED = [
  "prompt",
  "messages",
  "abortSignal",
  "maxRetries",
  "streamRetries",
  "stopWhen",
  "prepareStep",
  "toolCallConcurrency",
  "onToolExecutionStart",
  "onToolExecutionEnd",
  "experimental_onToolCallStart",
  "experimental_onToolCallFinish",
  "experimental_sandbox",
  "experimental_steering",
  "experimental_toolCallers",
] as const;

/** The options of the SDK's `streamText`, which is called once for each model call, and three of Eddy's. */
export type AnswerOptions<Tools extends ToolSet = ToolSet> = Omit<
  Parameters<typeof streamText<Tools>>[0],
  (typeof REFUSED)[number]
> & {
  /** The most model calls in one answer. Default 20. */
  readonly maxSteps?: number | undefined;
  /** The attempts of a model call, and of a tool call that a crash or a timeout has cut off. Default 4. */
  readonly maxAttempts?: number | undefined;
  /** The delays between those attempts. Default: the workflow's, which double from a second. */
  readonly backoff?: RunStepOptions["backoff"];
};

export interface Settings {
  readonly sdk: AnswerOptions;
  readonly step: Pick<RunStepOptions, "maxAttempts" | "backoff">;
  readonly maxSteps: number;
}

export const PURPOSE = "for eddy/ai";

export function resolveOptions<Tools extends ToolSet>(options: AnswerOptions<Tools>): Settings {
  const { maxSteps = 20, maxAttempts = 4, backoff, ...sdk } = options as unknown as AnswerOptions;
  const refused = REFUSED.find((name) => name in sdk);
  if (refused !== undefined)
    throw invalid("option", refused, PURPOSE, "the run makes the calls. See maxSteps and maxAttempts");
  if (!sdk.model)
    throw invalid("model", sdk.model, PURPOSE, "expected a model. Options must not be a promise");
  validateValue("maxSteps", whole(1), maxSteps, PURPOSE);
  return { sdk, step: { maxAttempts, backoff }, maxSteps };
}
