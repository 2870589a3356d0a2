/**
 * A local server that streams scripted replies as Anthropic, OpenAI and Google do, for their real packages.
 *
 * @module
 */
import { createAnthropic } from "@ai-sdk/anthropic";
import { createGoogleGenerativeAI } from "@ai-sdk/google";
import { createOpenAI } from "@ai-sdk/openai";

// biome-ignore lint/suspicious/noExplicitAny: each provider has its own forms of JSON
export type Json = any;

export const PROVIDERS = ["anthropic", "openai", "google"] as const;
export type Provider = (typeof PROVIDERS)[number];

/** Only Anthropic has `search` and `found`, which are the call and the result of its web search. */
export type Block =
  | { readonly type: "text" | "thinking"; readonly id: string; readonly text: string }
  | { readonly type: "call"; readonly id: string; readonly name: string; readonly input: object }
  | { readonly type: "search" | "found"; readonly id: string };

export interface Streamed {
  readonly blocks: readonly Block[];
  /** `cut` ends the response without a reason, and `overloaded` with an error. */
  readonly end: "stop" | "length" | "filter" | "pause" | "cut" | "overloaded";
  readonly tokens: number;
}

export type Reply = Streamed | { readonly status: number; readonly headers?: Record<string, string> };

const halves = (text: string) => [text.slice(0, text.length >> 1), text.slice(text.length >> 1)];

function* anthropic({ blocks, end, tokens }: Streamed): Generator<object> {
  const usage = { input_tokens: tokens * 3, output_tokens: 1, cache_read_input_tokens: 2 };
  yield {
    type: "message_start",
    message: { id: `msg_${tokens}`, model: "claude", role: "assistant", usage },
  };
  for (const [index, block] of blocks.entries()) {
    const start = (content_block: object) => ({ type: "content_block_start", index, content_block });
    const delta = (delta: object) => ({ type: "content_block_delta", index, delta });
    const json = (input: object) =>
      halves(JSON.stringify(input)).map((partial_json) => delta({ type: "input_json_delta", partial_json }));
    if (block.type === "text") {
      yield start({ type: "text", text: "" });
      yield* halves(block.text).map((text) => delta({ type: "text_delta", text }));
    } else if (block.type === "thinking") {
      yield start({ type: "thinking", thinking: "" });
      yield* halves(block.text).map((thinking) => delta({ type: "thinking_delta", thinking }));
      yield delta({ type: "signature_delta", signature: block.id });
    } else if (block.type === "call") {
      yield start({ type: "tool_use", id: block.id, name: block.name, input: {} });
      yield* json(block.input);
    } else if (block.type === "search") {
      yield start({ type: "server_tool_use", id: block.id, name: "web_search", input: {} });
      yield* json({ query: "news" });
    } else {
      const page = { url: "https://news.test/", title: "News", encrypted_content: "abc", page_age: null };
      const content = [{ type: "web_search_result", ...page }];
      yield start({ type: "web_search_tool_result", tool_use_id: block.id, content });
    }
    yield { type: "content_block_stop", index };
  }
  if (end === "overloaded")
    yield { type: "error", error: { type: "overloaded_error", message: "Overloaded" } };
  if (end === "overloaded" || end === "cut") return;
  const stop = blocks.some(({ type }) => type === "call") ? "tool_use" : "end_turn";
  const stop_reason = { stop, length: "max_tokens", filter: "refusal", pause: "pause_turn" }[end];
  yield { type: "message_delta", delta: { stop_reason }, usage: { output_tokens: tokens } };
  yield { type: "message_stop" };
}

function* openai({ blocks, end, tokens }: Streamed): Generator<object> {
  yield { type: "response.created", response: { id: `resp_${tokens}`, created_at: 1, model: "gpt" } };
  for (const [output_index, block] of blocks.entries()) {
    const item_id = `item_${block.id}`;
    const event = (type: string, rest: object) => ({
      type: `response.${type}`,
      item_id,
      output_index,
      ...rest,
    });
    const item = (when: string, rest: object) =>
      event(`output_item.${when}`, { item: { id: item_id, ...rest } });
    if (block.type === "text") {
      yield item("added", { type: "message" });
      yield* halves(block.text).map((delta) => event("output_text.delta", { delta }));
      yield item("done", { type: "message" });
    } else if (block.type === "thinking") {
      yield item("added", { type: "reasoning" });
      yield event("reasoning_summary_part.added", { summary_index: 0 });
      for (const delta of halves(block.text))
        yield event("reasoning_summary_text.delta", { summary_index: 0, delta });
      yield event("reasoning_summary_part.done", { summary_index: 0 });
      yield item("done", { type: "reasoning", encrypted_content: block.id });
    } else if (block.type === "call") {
      const [call, input] = [{ type: "function_call", call_id: block.id, name: block.name }, block.input];
      yield item("added", { ...call, arguments: "" });
      yield* halves(JSON.stringify(input)).map((delta) => event("function_call_arguments.delta", { delta }));
      yield item("done", { ...call, arguments: JSON.stringify(input), status: "completed" });
    }
  }
  const error = { type: "server_error", code: "server_error", message: "Overloaded" };
  if (end === "overloaded") yield { type: "error", sequence_number: 1, error };
  if (end === "overloaded" || end === "cut") return;
  const usage = { input_tokens: tokens * 3, output_tokens: tokens };
  const incomplete_details = { reason: end === "length" ? "max_output_tokens" : "content_filter" };
  if (end === "stop") yield { type: "response.completed", response: { usage } };
  else yield { type: "response.incomplete", response: { usage, incomplete_details } };
}

function* google({ blocks, end, tokens }: Streamed): Generator<object> {
  const chunk = (part: object) => ({ candidates: [{ content: { role: "model", parts: [part] } }] });
  for (const block of blocks) {
    if (block.type === "text") yield* halves(block.text).map((text) => chunk({ text }));
    if (block.type === "thinking")
      yield chunk({ text: block.text, thought: true, thoughtSignature: block.id });
    if (block.type === "call")
      yield chunk({
        functionCall: { id: block.id, name: block.name, args: block.input },
        thoughtSignature: block.id,
      });
  }
  if (end === "overloaded") yield { error: { code: 503, message: "Overloaded", status: "UNAVAILABLE" } };
  if (end === "overloaded" || end === "cut") return;
  const finishReason = end === "length" ? "MAX_TOKENS" : end === "filter" ? "SAFETY" : "STOP";
  const usageMetadata = { promptTokenCount: tokens * 3, candidatesTokenCount: tokens };
  yield { candidates: [{ content: { role: "model", parts: [] }, finishReason }], usageMetadata };
}

export function startProviders() {
  const routes: ((request: Request) => Promise<Response>)[] = [];
  const server = Bun.serve({
    hostname: "127.0.0.1",
    port: 0,
    fetch: (request) => routes[Number(new URL(request.url).pathname.split("/")[1])]!(request),
  });
  return {
    stop: () => server.stop(true),
    /** Returns the provider's real model, whose requests `reply` answers, and those requests. */
    connect(provider: Provider, reply: (body: Json) => Reply) {
      const requests: Json[] = [];
      const settings = { baseURL: `${server.url}${routes.length}`, apiKey: "key" };
      routes.push(async (request) => {
        const body = await request.json();
        requests.push({ path: request.url.slice(settings.baseURL.length), ...body });
        const given = reply(body);
        if ("status" in given) {
          const error = { type: "api_error", code: given.status, message: "Refused", status: "REFUSED" };
          return Response.json({ type: "error", error }, given);
        }
        const events = [...{ anthropic, openai, google }[provider](given)];
        const text = events.map((event) => `data: ${JSON.stringify(event)}\n\n`).join("");
        return new Response(text, { headers: { "content-type": "text/event-stream" } });
      });
      const model = {
        anthropic: (isOther = false) =>
          createAnthropic(settings)(isOther ? "claude-haiku-4-5" : "claude-sonnet-4-5"),
        openai: (isOther = false) => createOpenAI(settings)(isOther ? "gpt-5-mini" : "gpt-5"),
        google: (isOther = false) =>
          createGoogleGenerativeAI(settings)(isOther ? "gemini-2.5-pro" : "gemini-3-pro-preview"),
      }[provider];
      return { model, requests };
    },
  };
}
