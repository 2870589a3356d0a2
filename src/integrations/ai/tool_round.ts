/**
 * The tool calls of one reply: their approvals, their steps and their results.
 *
 * @module
 */
import { type ModelMessage, type ToolResultPart, toUIMessageChunk } from "ai";
import type { Run, Step } from "../../define/run.ts";
import { PermanentError, StepError } from "../../errors.ts";
import type { ModelPart } from "./callbacks.ts";
import type { AnswerSettings } from "./options.ts";
import type { Approval, ChatChunk, Sent } from "./protocol.ts";
import {
  callTool,
  chunkOf,
  fieldsOf,
  outputOf,
  type ToolCall,
  type ToolOutput,
  type ToolResult,
} from "./tool_call.ts";

export type AnyRun = Pick<Run, "step" | "receive" | "race" | "write"> & Partial<Pick<Run, "log">>;

/** Takes the messages that arrive while an approval is open, so that a reloaded page shows them. */
export interface Waiting {
  hasRoom(): boolean;
  add(sent: Sent): void;
}

const STOPPED: ToolOutput = {
  type: "error-text",
  value:
    "The user stopped the answer before this call had a result. If it had begun, it may have had effects",
};

/** The methods return false if a stop has ended them. */
export class ToolRound {
  readonly outputs: Map<string, ToolOutput> = new Map();
  /** The results and approvals, as parts of the SDK's stream. `recordedStep` adds the tool call's fields. */
  readonly parts: (Partial<ModelPart> & { readonly toolCallId: string })[] = [];
  readonly #run: AnyRun;
  readonly #write: (chunk: ChatChunk) => void;
  readonly #settings: AnswerSettings;
  readonly #prompt: ModelMessage[];

  constructor(run: AnyRun, settings: AnswerSettings, prompt: ModelMessage[]) {
    this.#run = run;
    this.#write = run.write;
    this.#settings = settings;
    this.#prompt = prompt;
  }

  resultOf({ toolCallId, toolName, providerOptions }: ToolCall): ToolResultPart {
    const output = this.outputs.get(toolCallId) ?? STOPPED;
    return { type: "tool-result", toolCallId, toolName, output, ...(providerOptions && { providerOptions }) };
  }

  async finish(calls: readonly ToolCall[], waiting: Waiting | undefined): Promise<boolean> {
    return (
      (await this.#runAll(calls.filter(({ request }) => !request))) &&
      (await this.#ask(calls, waiting)) &&
      (await this.#runAll(calls.filter(({ toolCallId }) => !this.outputs.has(toolCallId))))
    );
  }

  async #ask(calls: readonly ToolCall[], waiting: Waiting | undefined): Promise<boolean> {
    const run = this.#run;
    const open = new Map(calls.flatMap(({ request }) => (request ? [[request.approvalId, request]] : [])));
    for (const request of open.values()) this.#write(request);
    while (open.size > 0) {
      const first = await run.race({
        approval: run.receive<Approval>("approval"),
        stop: run.receive("stop"),
        ...(waiting?.hasRoom() && { message: run.receive("message") }),
      } as { approval: Promise<Approval>; stop: Promise<unknown>; message: Promise<Sent> });
      if (first.winner === "stop") return false;
      if (first.winner === "message") {
        waiting?.add(first.value);
        continue;
      }
      const { id, approved, reason } = first.value;
      const { toolCallId } = open.get(id) ?? {};
      if (toolCallId === undefined) continue;
      open.delete(id);
      const why = reason ? { reason } : {};
      const response = { type: "tool-approval-response", approvalId: id, approved, ...why } as const;
      this.#write(response);
      this.parts.push({ ...response, toolCallId });
      if (approved === true) continue;
      this.#write({ type: "tool-output-denied", toolCallId });
      this.parts.push({ type: "tool-output-denied", toolCallId });
      this.outputs.set(toolCallId, { type: "execution-denied", ...why });
    }
    return true;
  }

  async #runAll(calls: readonly ToolCall[]): Promise<boolean> {
    if (calls.length === 0) return true;
    const run = this.#run;
    const steps = calls.map((call) =>
      run.step(
        `tool ${call.toolName}`,
        (step) => this.#attempt(call, step, calls.length === 1),
        this.#settings.step,
      ),
    );
    const results = calls.map(async (call, index) => {
      const { toolCallId } = call;
      try {
        const result = await (steps[index] as Promise<ToolResult>);
        // Not in the step, because running steps share one limit for what they write.
        this.#write(chunkOf(call, result));
        this.outputs.set(toolCallId, outputOf(result));
        this.parts.push({ type: "tool-result", toolCallId, output: result.shown });
      } catch (error) {
        if (!(error instanceof StepError)) throw error;
        const errorText = error.cause.message;
        // Only the model learns why. The page is a visitor's.
        this.#write({ type: "tool-output-error", ...fieldsOf(call), errorText: "The tool has failed" });
        this.outputs.set(toolCallId, { type: "error-text", value: errorText });
        this.parts.push({ type: "tool-error", toolCallId, error: errorText });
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
  async #attempt(call: ToolCall, step: Step, isAlone: boolean): Promise<ToolResult> {
    const { toolCallId } = call;
    const show = (output: unknown = null): void => {
      try {
        // While a step that has written runs, the results of other calls would share its limit.
        if (isAlone) this.#write({ type: "tool-output-available", toolCallId, output, preliminary: true });
      } catch {
        // A value that is too large or not JSON must not end the tool. Its last one is checked.
      }
    };
    try {
      return await callTool(await this.#settings.sdk(), call, this.#prompt, step, show);
    } catch (error) {
      const chunk = toUIMessageChunk({ ...call, type: "tool-error", error, dynamic: true });
      throw new PermanentError((chunk as { errorText: string }).errorText, { cause: error });
    }
  }
}
