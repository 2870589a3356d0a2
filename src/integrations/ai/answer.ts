/**
 * One answer: model calls and tool calls in turns, until the model calls no tool or a stop arrives.
 *
 * @module
 */
import type { ModelMessage, ToolSet } from "ai";
import type { Run, Step } from "../../define/run.ts";
import { describeThrown, PermanentError, StepError } from "../../errors.ts";
import { ModelCall, type ToolCall } from "./model_call.ts";
import { type AnswerOptions, resolveOptions, type Settings } from "./options.ts";
import type { Approval, ChatChunk } from "./protocol.ts";
import { callTool, chunkOf, outputOf, type ToolOutput, type ToolResult } from "./tool_call.ts";

/** `"max-steps"` means that the model still called tools in its last allowed call. */
export type AnswerEnd = "done" | "stopped" | "max-steps";

type AnyRun = Pick<Run, "step" | "receive" | "race" | "write">;

const STOPPED: ToolOutput = {
  type: "error-text",
  value:
    "The user stopped the answer before this call had a result. If it had begun, it may have had effects",
};

/**
 * Lets the model answer, and appends its messages and the results of its tools to `messages`. Call it between
 * the steps of a workflow. It receives the messages `stop` and `approval`, and writes to the run's stream.
 *
 * @throws {StepError} after the last attempt of a model call. Every tool call in `messages` has a result
 * then.
 */
export async function answer<Tools extends ToolSet>(
  run: AnyRun,
  messages: ModelMessage[],
  options: AnswerOptions<Tools>,
): Promise<AnswerEnd> {
  const settings = resolveOptions(options);
  for (let steps = 0; steps < settings.maxSteps; steps += 1) {
    const prompt = [...messages];
    const model = new ModelCall(run);
    const first = await run.race({
      reply: run.step("model", ({ signal }) => model.attempt(settings.sdk, prompt, signal), settings.step),
      stop: run.receive("stop"),
    });
    if (first.winner === "stop") {
      // The loser of a race has no value, so another step stores its text.
      const text = await run.step("stopped", () => model.text);
      if (text.trim() !== "") messages.push({ role: "assistant", content: text });
      return "stopped";
    }
    const { calls } = first.value;
    messages.push(...first.value.messages);
    if (calls.length === 0) {
      // The SDK gives invalid and denied calls their results. The model has yet to read those.
      if (first.value.messages.at(-1)?.role === "tool") continue;
      return "done";
    }
    const round = new ToolRound(run, settings, prompt);
    const isDone = await round.finish(calls);
    const content = calls.map(({ toolCallId, toolName }) => {
      const output = round.outputs.get(toolCallId) ?? STOPPED;
      return { type: "tool-result" as const, toolCallId, toolName, output };
    });
    messages.push({ role: "tool", content });
    if (!isDone) return "stopped";
  }
  return "max-steps";
}

/** The tool calls of one reply. The methods return false if a stop has ended them. */
class ToolRound {
  readonly outputs = new Map<string, ToolOutput>();
  readonly #run: AnyRun;
  readonly #write: (chunk: ChatChunk) => void;
  readonly #settings: Settings;
  readonly #prompt: ModelMessage[];

  constructor(run: AnyRun, settings: Settings, prompt: ModelMessage[]) {
    this.#run = run;
    this.#write = run.write;
    this.#settings = settings;
    this.#prompt = prompt;
  }

  async finish(calls: readonly ToolCall[]): Promise<boolean> {
    return (
      (await this.#runAll(calls.filter(({ request }) => !request))) &&
      (await this.#ask(calls)) &&
      (await this.#runAll(calls.filter(({ toolCallId }) => !this.outputs.has(toolCallId))))
    );
  }

  async #ask(calls: readonly ToolCall[]): Promise<boolean> {
    const run = this.#run;
    const open = new Map(calls.flatMap(({ request }) => (request ? [[request.approvalId, request]] : [])));
    for (const request of open.values()) this.#write(request);
    while (open.size > 0) {
      const first = await run.race({
        approval: run.receive<Approval>("approval"),
        stop: run.receive("stop"),
      });
      if (first.winner === "stop") return false;
      const { id, approved, reason } = first.value;
      const { toolCallId } = open.get(id) ?? {};
      if (toolCallId === undefined) continue;
      open.delete(id);
      const why = reason ? { reason } : {};
      this.#write({ type: "tool-approval-response", approvalId: id, approved, ...why });
      if (approved === true) continue;
      this.#write({ type: "tool-output-denied", toolCallId });
      this.outputs.set(toolCallId, { type: "execution-denied", ...why });
    }
    return true;
  }

  async #runAll(calls: readonly ToolCall[]): Promise<boolean> {
    if (calls.length === 0) return true;
    const run = this.#run;
    const steps = calls.map((call) =>
      run.step(`tool ${call.toolName}`, (step) => this.#attempt(call, step), this.#settings.step),
    );
    const results = calls.map(async ({ toolCallId }, index) => {
      try {
        const result = await (steps[index] as Promise<ToolResult>);
        // Not in the step, because running steps share one limit for what they write.
        this.#write(chunkOf(toolCallId, result));
        this.outputs.set(toolCallId, outputOf(result));
      } catch (error) {
        if (!(error instanceof StepError)) throw error;
        const errorText = error.cause.message;
        this.#write({ type: "tool-output-error", toolCallId, errorText });
        this.outputs.set(toolCallId, { type: "error-text", value: errorText });
      }
    });
    const stop = run.receive("stop");
    const isDone = await Promise.race([Promise.all(results).then(() => true), stop.then(() => false)]);
    // Closes the calls that are still open.
    const open = calls.flatMap(
      ({ toolCallId }, index) => (!this.outputs.has(toolCallId) && steps[index]) || [],
    );
    void run.race([stop, ...(isDone ? steps : open)]);
    return isDone;
  }

  /** A tool that throws may have had effects, so only the model decides to call it again. */
  async #attempt(call: ToolCall, step: Step): Promise<ToolResult> {
    try {
      return await callTool(this.#settings.sdk, call, this.#prompt, step);
    } catch (cause) {
      throw new PermanentError(cause instanceof Error ? cause.message : describeThrown(cause), { cause });
    }
  }
}
