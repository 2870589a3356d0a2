// A mock that needs no account. README.md shows how to replace this file with a real model.
import { simulateReadableStream } from "ai";
import { MockLanguageModelV4 } from "ai/test";

type Options = Parameters<MockLanguageModelV4["doStream"]>[0];
type Stream = Awaited<ReturnType<MockLanguageModelV4["doStream"]>>["stream"];
type Part = Stream extends ReadableStream<infer Part> ? Part : never;

const usage = {
  inputTokens: { total: 0, noCache: 0, cacheRead: 0, cacheWrite: 0 },
  outputTokens: { total: 0, text: 0, reasoning: 0 },
};

function reply({ prompt }: Options): { text: string; toolName?: string } {
  const last = prompt.at(-1)?.content.at(-1);
  if (typeof last === "object" && last.type === "tool-result")
    return {
      text: "value" in last.output ? `Done: ${JSON.stringify(last.output.value)}` : "Then I will not.",
    };
  const said = typeof last === "object" && last.type === "text" ? last.text : "";
  if (/weather/i.test(said)) return { text: "Let me look.", toolName: "weather" };
  if (/book/i.test(said)) return { text: "I need your approval.", toolName: "book" };
  if (/count/i.test(said)) return { text: Array.from({ length: 200 }, (_, index) => index + 1).join(" ") };
  return { text: `You said "${said}". Try "weather", "book" or "count".` };
}

export const model: MockLanguageModelV4 = new MockLanguageModelV4({
  async doStream(options) {
    // The mock would keep every prompt in memory.
    model.doStreamCalls.length = 0;
    const { text, toolName } = reply(options);
    const chunks: Part[] = [{ type: "text-start", id: "0" }];
    for (const delta of text.split(/(?= )/)) chunks.push({ type: "text-delta", id: "0", delta });
    chunks.push({ type: "text-end", id: "0" });
    if (toolName)
      chunks.push({
        type: "tool-call",
        toolCallId: crypto.randomUUID(),
        toolName,
        input: '{"city":"Lisbon"}',
      });
    chunks.push({
      type: "finish",
      usage,
      finishReason: { unified: toolName ? "tool-calls" : "stop", raw: "" },
    });
    return { stream: simulateReadableStream({ chunks, chunkDelayInMs: 50 }) };
  },
});
