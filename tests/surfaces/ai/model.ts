/**
 * The SDK's mock model, with replies that a test writes as a generator.
 *
 * @module
 */
import { MockLanguageModelV4 } from "ai/test";

type Options = Parameters<MockLanguageModelV4["doStream"]>[0];
type Stream = Awaited<ReturnType<MockLanguageModelV4["doStream"]>>["stream"];
type Part = Stream extends ReadableStream<infer Part> ? Part : never;

export interface Asked {
  /** The user's last message. */
  readonly said: string;
  /** True if the prompt ends with the results of tools. */
  readonly hasResults: boolean;
  readonly signal: AbortSignal;
}

export type Script = (asked: Asked) => AsyncGenerator<string | Part> | Generator<string | Part>;

const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
};

export function call(toolName: string, input: object = {}): Part {
  return { type: "tool-call", toolCallId: crypto.randomUUID(), toolName, input: JSON.stringify(input) };
}

export function aborted(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => signal.addEventListener("abort", () => reject(signal.reason)));
}

export function scripted(script: Script): MockLanguageModelV4 {
  async function* parts({ prompt, abortSignal }: Options): AsyncGenerator<Part> {
    const [{ text: said }] = prompt.findLast(({ role }) => role === "user")!.content as unknown as [
      { text: string },
    ];
    let [hasText, hasCalls] = [false, false];
    for await (const one of script({
      said,
      hasResults: prompt.at(-1)?.role === "tool",
      signal: abortSignal!,
    })) {
      if (typeof one === "string" && !hasText) yield { type: "text-start", id: "0" };
      hasText ||= typeof one === "string";
      hasCalls ||= typeof one !== "string" && one.type === "tool-call";
      yield typeof one === "string" ? { type: "text-delta", id: "0", delta: one } : one;
    }
    if (hasText) yield { type: "text-end", id: "0" };
    yield { type: "finish", usage, finishReason: { unified: hasCalls ? "tool-calls" : "stop", raw: "" } };
  }
  return new MockLanguageModelV4({
    async doStream(options) {
      const source = parts(options);
      const pull = async (controller: ReadableStreamDefaultController<Part>) => {
        const next = await source.next();
        if (next.done) controller.close();
        else controller.enqueue(next.value);
      };
      return { stream: new ReadableStream({ pull }) };
    },
  });
}
