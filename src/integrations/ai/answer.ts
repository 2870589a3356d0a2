/**
 * One answer: model calls and tool calls in turns, until the model calls no tool or a stop arrives.
 *
 * @module
 */
import type { FinishReason, LanguageModelUsage, ModelMessage, ToolSet } from "ai";
import type { Step } from "../../define/run.ts";
import { StepError } from "../../errors.ts";
import { type ModelPart, notify, type RecordedStep, type Recording, replay, report } from "./callbacks.ts";
import { withoutOpenCalls } from "./history.ts";
import { ModelCall, type ModelReply } from "./model_call.ts";
import { type AnswerOptions, type AnswerSettings, resolveAnswerOptions, type SdkOptions } from "./options.ts";
import { type AnyRun, ToolRound, type Waiting } from "./tool_round.ts";

/** `"max-steps"` means that the model still called tools in its last allowed call. */
export type AnswerEnd = "done" | "stopped" | "max-steps";

interface Conversation {
  /** The answer appends to these messages, which end the prompt. */
  readonly turn: ModelMessage[];
  /** Returns the prompt after this many losses, or undefined if it cannot lose so much. */
  prompt(losses: number): ModelMessage[] | undefined;
  /** Makes these losses last. */
  lose?(losses: number): void;
  readonly waiting?: Waiting;
}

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
  const turn: ModelMessage[] = [];
  const prompt = (losses: number) => (losses === 0 ? [...messages, ...turn] : undefined);
  try {
    return await new Answer(run, resolveAnswerOptions(options), { turn, prompt }).finish();
  } finally {
    messages.push(...withoutOpenCalls(turn));
  }
}

export class Answer {
  /** The sum over the model calls that have ended. */
  usage: LanguageModelUsage | undefined;
  finishReason: FinishReason | undefined;
  readonly #run: AnyRun;
  readonly #settings: AnswerSettings;
  readonly #conversation: Conversation;
  readonly #steps: RecordedStep[] = [];

  constructor(run: AnyRun, settings: AnswerSettings, conversation: Conversation) {
    this.#run = run;
    this.#settings = settings;
    this.#conversation = conversation;
  }

  async finish(): Promise<AnswerEnd> {
    const conversation = this.#conversation;
    for (let stepNumber = 0; ; stepNumber += 1) {
      const reply = await this.#callModel(stepNumber).catch(async (error) => {
        if (error instanceof StepError && this.#steps.length > 0) await this.#report(false, "failed");
        throw error;
      });
      if (reply === undefined) return "stopped";
      const { messages, calls, recording, goesOn = messages.at(-1)?.role === "tool" } = reply;
      [this.usage, this.finishReason] = [sum(this.usage, reply.usage), reply.finishReason];
      if (reply.losses) conversation.lose?.(reply.losses);
      const round = new ToolRound(this.#run, this.#settings, conversation.prompt(0) ?? []);
      // After a stored reply without a `finishReason`, the run waits for no message during an approval.
      const isDone = await round.finish(calls, reply.finishReason && conversation.waiting);
      conversation.turn.push(
        ...withResults(
          messages,
          calls.map((call) => round.resultOf(call)),
        ),
      );
      if (!isDone) {
        if (recording) await this.#callBack((sdk) => this.#abort(sdk));
        return "stopped";
      }
      const limit = stepNumber + 1 < this.#settings.maxSteps ? undefined : "max-steps";
      const end = calls.length > 0 || goesOn ? limit : "done";
      if (recording) {
        if (this.#steps.length === 0 && stepNumber > 0)
          this.#run.log?.warn("The answer began before a deploy, so its callbacks lack its first steps");
        this.#steps.push(recordedStep(recording, round));
        await this.#report(true, end);
      }
      if (end) return end;
    }
  }

  /** Returns undefined after a stop. */
  async #callModel(stepNumber: number): Promise<ModelReply | undefined> {
    const [run, { sdk, step }, { turn, prompt }] = [this.#run, this.#settings, this.#conversation];
    const model = new ModelCall(run, { prompt, answered: turn, earlier: this.#steps, stepNumber });
    for (let maxAttempts = step.maxAttempts; ;) {
      const work = async ({ signal, attempt }: Step) => {
        const isFirst = attempt === 1 && maxAttempts === step.maxAttempts;
        return model.attempt(await sdk(), { signal, attempt, isFirst, isLast: attempt >= maxAttempts });
      };
      const first = await run.race({
        reply: run.step("model", work, { ...step, maxAttempts }),
        stop: run.receive("stop"),
      });
      if (first.winner === "stop") break;
      if (!("waitMs" in first.value)) return first.value;
      const { waitMs, attempt } = first.value;
      maxAttempts = Math.max(1, maxAttempts - attempt);
      run.log?.warn("The provider has asked for a pause before the next model call", { waitMs });
      const pause = run.receive("stop", { timeout: Math.max(1, waitMs) });
      if ((await pause) !== undefined) break;
    }
    // The loser of a race has no value, so another step stores its text.
    const text = await run.step("stopped", async () => {
      await notify(async () => this.#abort(await sdk()), undefined);
      return model.text;
    });
    if (text.trim() !== "") turn.push({ role: "assistant", content: text });
    return undefined;
  }

  async #abort(sdk: SdkOptions): Promise<void> {
    if (sdk.onAbort) await notify(sdk.onAbort, { callId: "", steps: await replay(sdk, this.#steps) });
    await notify(sdk.onChunk, { chunk: { type: "abort" } });
  }

  #report(isNew: boolean, end: AnswerEnd | "failed" | undefined): Promise<void> {
    const { finishReason, rawFinishReason } = Object(this.#steps.at(-1)?.parts.at(-1));
    const stoppedBy = end === "failed" ? undefined : end === "done" ? "model" : "stop-condition";
    const finish = end && {
      type: "finish",
      finishReason,
      rawFinishReason,
      stoppedBy,
      totalUsage: this.usage,
    };
    return this.#callBack((sdk) => report(sdk, this.#steps, isNew, finish as ModelPart | undefined));
  }

  /** A step, so that a crash repeats the callbacks instead of losing them. */
  async #callBack(work: (sdk: SdkOptions) => Promise<void>): Promise<void> {
    const { sdk, step } = this.#settings;
    await this.#run
      .step("callbacks", async () => work(await sdk()), step)
      .catch((error) => {
        if (!(error instanceof StepError)) throw error;
      });
  }
}

/** Returns a reply's messages with one message for all results, in the order of the calls. */
function withResults(messages: ModelMessage[], results: ReturnType<ToolRound["resultOf"]>[]): ModelMessage[] {
  if (results.length === 0) return messages;
  const idOf = (part: unknown): unknown => Object(part).toolCallId;
  const said = messages.filter(({ role }) => role !== "tool");
  const order = said.flatMap(({ content }) => [...content].map(idOf));
  const content = [...messages.flatMap((one) => (one.role === "tool" ? one.content : [])), ...results];
  content.sort((one, other) => order.indexOf(idOf(one)) - order.indexOf(idOf(other)));
  return [...said, { role: "tool", content }];
}

function recordedStep(recording: Recording, { parts, outputs }: ToolRound): RecordedStep {
  const added = parts.map((part) => {
    const toolCall: object | undefined = recording.parts.find(
      (one) => one.type === "tool-call" && one.toolCallId === part.toolCallId,
    );
    const own: object = part;
    return (
      part.type === "tool-approval-response" ? { ...own, toolCall } : { ...toolCall, ...own }
    ) as ModelPart;
  });
  return { ...recording, added, outputs };
}

/** Adds the numbers of two objects, at any depth. */
function sum<T>(one: T, other: T): T {
  if (one === undefined || other === undefined) return one ?? other;
  if (typeof one === "number") return (one + (other as number)) as T;
  const names = Object.keys(Object.assign({}, one, other)) as (keyof T)[];
  return Object.fromEntries(names.map((name) => [name, sum((one as T)[name], (other as T)[name])])) as T;
}
