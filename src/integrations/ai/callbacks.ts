/**
 * Calls the callbacks that see more than one model call. The SDK builds their events from stored parts.
 *
 * @module
 */
import { DefaultGeneratedFile, type LanguageModel, streamText, type TextStreamPart, type ToolSet } from "ai";
import type { SdkOptions } from "./options.ts";
import type { ToolOutput } from "./tool_call.ts";

export type ModelPart = TextStreamPart<ToolSet>;

/** The stream of one model call, as JSON. */
export interface Recording {
  readonly model: { readonly provider: string; readonly modelId: string };
  readonly parts: ModelPart[];
}

/** A model call, and what its tool calls have added. */
export interface RecordedStep extends Recording {
  readonly added: ModelPart[];
  readonly outputs: ReadonlyMap<string, ToolOutput>;
}

type Callbacks = Pick<SdkOptions, "onChunk" | "onStepEnd" | "onEnd">;

export async function notify<Event>(
  callback: ((event: Event) => unknown) | undefined,
  event: Event,
): Promise<void> {
  try {
    await callback?.(event);
  } catch {
    // The SDK also ignores what a callback throws.
  }
}

export function needsRecording(sdk: SdkOptions): boolean {
  const { onChunk, onStepStart, experimental_onStepStart, onStepEnd, onStepFinish, onAbort } = sdk;
  const all = [onChunk, onStepStart, experimental_onStepStart, onStepEnd, onStepFinish, onAbort];
  return [...all, sdk.onStepError, sdk.onEnd, sdk.onFinish].some(Boolean);
}

/** Adds a part to a recording. It joins deltas, and leaves out the request and what no event is made of. */
export function record(parts: ModelPart[], part: ModelPart): void {
  if (/^(start|finish|raw|ping|tool-input-.*)$/.test(part.type)) return;
  const last = parts.at(-1);
  if ("text" in part && last?.type === part.type && last.id === part.id) {
    last.text += part.text;
    if (part.providerMetadata) last.providerMetadata = part.providerMetadata;
  } else
    parts.push(
      JSON.parse(JSON.stringify(part.type === "start-step" ? { ...part, request: {} } : part, plain)),
    );
}

function plain(_: string, value: unknown): unknown {
  if (value instanceof Error) return String(value);
  return value instanceof DefaultGeneratedFile ? { data: value.base64, mediaType: value.mediaType } : value;
}

function revived(part: ModelPart): ModelPart {
  if ("file" in part) return { ...part, file: new DefaultGeneratedFile(part.file as never) };
  if (part.type !== "finish-step") return part;
  return { ...part, response: { ...part.response, timestamp: new Date(part.response.timestamp) } };
}

/**
 * Lets `streamText` read these steps, and returns its results for them. It calls no model and no tool.
 *
 * @param finish the part that ends the stream.
 */
export async function replay(
  { output, runtimeContext, toolsContext }: SdkOptions,
  steps: readonly RecordedStep[],
  callbacks: Callbacks = {},
  finish: ModelPart[] = [],
): Promise<Awaited<ReturnType<typeof streamText>["steps"]>> {
  if (steps.length === 0) return [];
  const stream = new ReadableStream({ start: (controller) => controller.close() });
  const model = { ...steps.at(-1)?.model, specificationVersion: "v4", doStream: async () => ({ stream }) };
  const all = steps.flatMap(({ parts, added }) => parts.map(revived).toSpliced(-1, 0, ...added));
  let step = 0;
  // The model has got these outputs, so the tools must not make them again.
  const toModelOutput = ({ toolCallId, output }: { toolCallId: string; output: unknown }): unknown =>
    steps[step]?.outputs.get(toolCallId) ?? {
      type: typeof output === "string" ? "text" : "json",
      value: output,
    };
  const names = all.flatMap((part) => (part.type === "tool-call" ? part.toolName : []));
  const result = streamText({
    ...({ output, runtimeContext, toolsContext } as object),
    ...callbacks,
    model: model as unknown as LanguageModel,
    prompt: "",
    tools: Object.fromEntries(names.map((name) => [name, { toModelOutput }])) as unknown as ToolSet,
    activeTools: [],
    telemetry: { isEnabled: false },
    onWarning() {},
    onStepEnd: (event) => (++step === steps.length ? callbacks.onStepEnd?.(event) : undefined),
    experimental_transform: () =>
      new TransformStream({
        transform() {},
        flush(controller) {
          for (const part of [...all, ...finish]) controller.enqueue(part);
        },
      }),
  });
  await result.consumeStream();
  return result.steps;
}

/** Reports the last step, unless `isNew` is false. With `finish`, it also reports the answer's end. */
export async function report(
  sdk: SdkOptions,
  steps: readonly RecordedStep[],
  isNew: boolean,
  finish: ModelPart | undefined,
): Promise<void> {
  const { onChunk, onStepFinish, onStepEnd = onStepFinish, onFinish, onEnd = onFinish } = sdk;
  const unseen = isNew ? (steps.at(-1)?.added ?? []) : [];
  let left = steps.length;
  const callbacks: Callbacks = {
    onChunk({ chunk }) {
      const isUnseen = chunk.type === "finish-step" ? --left === 0 && isNew : unseen.includes(chunk);
      return isUnseen || chunk === finish ? onChunk?.({ chunk }) : undefined;
    },
    ...(isNew && onStepEnd && { onStepEnd }),
    ...(finish && onEnd && { onEnd }),
  };
  await replay(sdk, steps, callbacks, finish && [finish]);
}

/** Returns the callbacks for one call of `streamText`, which must not act as if it were the whole answer. */
export function callbacksOfCall(
  sdk: SdkOptions,
  earlier: readonly RecordedStep[],
  stepNumber: number,
  isRepeat: boolean,
): Partial<SdkOptions> {
  const { onChunk, onStart = sdk.experimental_onStart, onStepStart = sdk.experimental_onStepStart } = sdk;
  const isStart = stepNumber === 0 && !isRepeat;
  const ignore = (): void => {};
  return {
    onStart: (isStart && onStart) || ignore,
    async onStepStart(event) {
      if (!isRepeat) await onStepStart?.({ ...event, stepNumber, steps: await replay(sdk, earlier) });
    },
    onChunk({ chunk }) {
      const isOwn = chunk.type === "start" ? isStart : !/^(finish|finish-step|error|abort)$/.test(chunk.type);
      return isOwn ? onChunk?.({ chunk }) : undefined;
    },
    onStepEnd: ignore,
    onEnd: ignore,
    onAbort: ignore,
    onError: ignore,
  };
}
