/**
 * Generated conversations run through the plain SDK and through Eddy, with the providers' real packages.
 * Each exception in this file is a difference that `docs/reference/chat.md` lists.
 */
import { afterAll, afterEach, expect, test } from "bun:test";
import { anthropic } from "@ai-sdk/anthropic";
import { Chat } from "@ai-sdk/react";
import {
  convertToModelMessages,
  dynamicTool,
  isStepCount,
  isToolUIPart,
  type StepResult,
  streamText,
  type ToolSet,
  tool,
  toUIMessageStream,
  type UIMessage,
  zodSchema,
} from "ai";
import { z } from "zod";
import type { ChatOptions } from "../../../src/integrations/ai/mod.ts";
import { sized } from "../../support/sized.ts";
import { app, closeApps, echo } from "./app.ts";
import {
  type Block,
  type Json,
  PROVIDERS,
  type Provider,
  type Reply,
  type Streamed,
  startProviders,
} from "./providers.ts";

const SEEDS = process.env.SEED
  ? [Number(process.env.SEED)]
  : Array.from({ length: sized(45, 200) }, (_, at) => at + 1);
const providers = startProviders();
afterEach(closeApps);
afterAll(providers.stop);

const inputSchema = zodSchema(z.object({ n: z.number() }));
const TOOLS: ToolSet = {
  json: tool({ inputSchema, execute: ({ n }) => ({ n, at: new Date(n) }) }),
  text: tool({ inputSchema, execute: ({ n }) => `Got ${n}` }),
  nothing: tool({ inputSchema, execute: () => undefined }),
  dynamic: dynamicTool({ inputSchema, execute: () => [1] }),
  throws: tool({
    inputSchema,
    execute(): string {
      throw new RangeError("No luck");
    },
  }),
  yields: tool({
    inputSchema,
    async *execute({ n }) {
      yield* ["busy", `done ${n}`];
    },
    toModelOutput: ({ output }) => ({ type: "text", value: output.toUpperCase() }),
  }),
  asks: tool({ inputSchema, execute: () => "paid" }),
  never: tool({ inputSchema, execute: () => "ran" }),
  always: tool({ inputSchema, execute: () => "ran" }),
};
const APPROVALS = { asks: "user-approval", never: "denied", always: "approved" } as const;

/** `broken` replies come first, and only to Eddy, because the SDK does not retry what has begun to stream. */
interface Served {
  readonly broken: Streamed[];
  readonly replies: Reply[];
}

function generate(seed: number) {
  let draws = 0;
  const below = (limit: number) => Number(Bun.hash.wyhash(`${seed} ${draws++}`) % BigInt(limit));
  const pick = <T>(...all: T[]) => all[below(all.length)]!;
  const provider = PROVIDERS[seed % 3]!;
  const busy = (status: number) => ({ status, headers: { "retry-after-ms": "1" } });
  let search: string | undefined;
  const script = Array.from({ length: 60 }, (_, at): Served => {
    const id = (name: string) => `${name}_${at}`;
    if (!search && below(14) === 0)
      return { broken: [], replies: pick<Reply[]>([{ status: 401 }], Array(4).fill(busy(503))) };
    const blocks: Block[] = search ? [{ type: "found", id: search }] : [];
    if (below(3) === 0) blocks.push({ type: "thinking", id: id("thought"), text: `Thought ${at}` });
    blocks.push({ type: "text", id: id("text"), text: `Text ${at}` });
    search = provider === "anthropic" && below(4) === 0 ? id("srvtoolu") : undefined;
    if (search) blocks.push({ type: "search", id: search });
    for (let left = search || at % 5 === 4 ? 0 : pick(0, 0, 1, 1, 2, 3); left > 0; left -= 1) {
      const name = pick(...Object.keys(TOOLS), "asks", "asks", "unknown");
      blocks.push({ type: "call", id: id(`call${left}`), name, input: { n: below(12) ? below(99) : "x" } });
    }
    // After such an end, the SDK's page keeps a call approved that nobody has run.
    const mayEndEarly = below(6) === 0 && !blocks.some((one) => "name" in one && one.name === "always");
    const end = search ? "pause" : mayEndEarly ? pick("length", "filter") : "stop";
    const reply = { blocks, end: end as Streamed["end"], tokens: at + 1 };
    const broken = below(8) === 0 ? [{ ...reply, end: pick<Streamed["end"]>("cut", "overloaded") }] : [];
    return { broken, replies: below(8) === 0 ? [busy(pick(429, 500)), reply] : [reply] };
  });
  const actions = Array.from({ length: 2 + below(4) }, (_, at) => ({
    kind: at === 0 ? "say" : pick("say", "say", "say", "file", "edit", "regenerate", "remove"),
    target: below(99),
    body: { isOther: below(4) === 0 },
  }));
  return { provider, script, actions, approves: (id: string) => Bun.hash.wyhash(`${seed} ${id}`) % 3n > 0n };
}

const json = (value: unknown): Json =>
  JSON.parse(JSON.stringify(value, (_, one) => (one instanceof Error ? String(one) : one)) ?? "null");

/** Leaves out the ids that the SDK draws at random, and what only the provider's response has. */
const comparable = (value: unknown): Json =>
  JSON.parse(JSON.stringify(json(value)), (name, one) =>
    ["approvalId", "sourceId", "raw"].includes(name)
      ? undefined
      : name === "approval" || one?.type === "source" || one?.type === "reasoning"
        ? { ...one, id: undefined }
        : one,
  );

/**
 * The SDK's page rewrites its history: in later turns, a denial becomes an error, and the results of approved
 * calls move. Eddy sends the same history each time, in the order of the calls.
 */
function unrewritten(requests: unknown[]): unknown {
  const idOf = (part: Json): string | undefined =>
    part?.functionResponse?.id ??
    (/^(tool_result|function_call_output)$/.test(part?.type)
      ? (part.tool_use_id ?? part.call_id)
      : undefined);
  return JSON.parse(JSON.stringify(requests), (_, value) => {
    if (value?.is_error && /^No$|execution denied/.test(value.content))
      return { ...value, is_error: undefined };
    if (typeof value === "string")
      return /^{"error":"(No|Tool call execution denied\.)"}$/.exec(value)?.[1] ?? value;
    if (!Array.isArray(value) || !value.some(idOf) || !/"(paid|No)"/.test(JSON.stringify(value)))
      return value;
    const results = value.filter(idOf).sort((one, other) => idOf(one)!.localeCompare(idOf(other)!));
    return value.map((part) => (idOf(part) ? results.shift() : part));
  });
}

const resultsLast = (content: readonly Json[]) => {
  const isResult = (part: Json) => /^tool-(result|error)$/.test(part.type) && !part.providerExecuted;
  const results = content.filter(isResult).map(({ type, toolCallId, toolName, input, output, error }) => {
    return { type, toolCallId, toolName, input, output: output ?? null, error };
  });
  const byCall = (one: Json, other: Json) => one.toolCallId.localeCompare(other.toolCallId);
  return [...content.filter((part) => !isResult(part)), ...results.sort(byCall)];
};

/** Returns one side's options, and what it records. */
function side(provider: Provider, script: Served[], isEddy: boolean) {
  const queue = script.flatMap(({ broken, replies }) => [...(isEddy ? broken : []), ...replies]);
  let served = 0;
  const { model, requests } = providers.connect(provider, () => queue[served++]!);
  const isBroken = (at: number) => /cut|overloaded/.test(Object(queue[at]).end);
  const events: [string, Json][] = [];
  const note = (name: string, value: unknown) =>
    void events.push([name, value && typeof value === "object" ? comparable(value) : value]);
  const stepOf = ({ stepNumber, finishReason, usage, text, content, response }: StepResult<ToolSet>) => {
    return { stepNumber, finishReason, usage, text, content: resultsLast(content), said: response.messages };
  };
  const search = provider === "anthropic" && { web_search: anthropic.tools.webSearch_20250305() };
  const options = {
    model: model(),
    instructions: "Be brief",
    maxOutputTokens: 500,
    providerOptions: { openai: { store: script[0]!.replies.length > 1 } },
    tools: { ...TOOLS, ...search } as ToolSet,
    toolApproval: APPROVALS,
    onWarning() {},
    onStart: () => note("start", null),
    onStepStart: ({ stepNumber, steps }) => note("step start", [stepNumber, steps.length]),
    onChunk: ({ chunk }) => (Object(chunk).preliminary ? undefined : note("chunk", chunk.type)),
    onStepError: ({ stepNumber }) => note("step error", stepNumber),
    onError: ({ error }) => note("error", (Object(error).lastError ?? error).statusCode),
    onStepFinish: (step) => note("step", stepOf(step)),
    onFinish: ({ steps, text, finishReason, stoppedBy, usage, responseMessages }) =>
      note("end", {
        steps: steps.map(({ text }) => text),
        text,
        finishReason,
        stoppedBy,
        usage,
        responseMessages,
      }),
  } satisfies ChatOptions;
  const init = {
    onError: () => note("page error", null),
    onFinish: ({ isError, isAbort, finishReason }: Json) =>
      note("page end", { isError, isAbort, finishReason }),
  };
  return { options, init, model, requests, events, isBroken };
}

function plainChat({ options, init, model }: ReturnType<typeof side>): Chat<UIMessage> {
  const { tools } = options;
  return new Chat({
    ...init,
    transport: {
      reconnectToStream: async () => null,
      async sendMessages({ messages, body }) {
        const { stream } = streamText({
          ...options,
          model: model(Object(body).isOther),
          messages: await convertToModelMessages(json(messages), { tools, ignoreIncompleteToolCalls: true }),
          stopWhen: isStepCount(20),
          maxRetries: 3,
        });
        const overHttp = new TransformStream({ transform: (chunk, next) => next.enqueue(json(chunk)) });
        return toUIMessageStream({ stream, tools, sendSources: true }).pipeThrough(overHttp);
      },
    },
  });
}

/** Acts as a user. Returns true if the answer has asked for an approval. */
async function act(chat: Chat<UIMessage>, { actions, approves }: ReturnType<typeof generate>, at: number) {
  const { kind, target, body } = actions[at]!;
  const questions = chat.messages.filter(({ role }) => role === "user");
  const question = questions[target % questions.length];
  const text = `Question ${at}`;
  const files = [
    {
      type: "file" as const,
      mediaType: "image/png",
      providerMetadata: { openai: { imageDetail: "low" } },
      url: "data:image/png;base64,iVBORw0KGgo=",
    },
  ];
  if (kind === "remove") chat.messages = chat.messages.slice(0, chat.messages.indexOf(question!));
  if (kind === "regenerate") await chat.regenerate({ body, ...(target % 2 && { messageId: question!.id }) });
  else if (kind === "edit") await chat.sendMessage({ text, messageId: question!.id }, { body });
  else await chat.sendMessage({ text, metadata: { at }, ...(kind === "file" && { files }) }, { body });
  for (let hasAsked = false; ; hasAsked = true) {
    const open = chat
      .lastMessage!.parts.filter(isToolUIPart)
      .filter((part) => part.state === "approval-requested");
    if (open.length === 0) return hasAsked;
    for (const { toolCallId, approval } of open) {
      const approved = approves(toolCallId);
      await chat.addToolApprovalResponse({ id: approval.id, approved, ...(!approved && { reason: "No" }) });
    }
    await chat.sendMessage(undefined, { body });
  }
}

/** The SDK's page gets the error of a tool, and Eddy's does not. */
const withoutToolError = (page) =>
  JSON.parse(JSON.stringify(page).replaceAll('"RangeError: No luck"', '"The tool has failed"'));

function pageOf({ messages, status }: Chat<UIMessage>) {
  const shown = messages.map(({ role, parts, metadata }) => ({
    role,
    metadata: role === "user" ? metadata : undefined,
    // Eddy closes a call that will never run.
    parts: parts.map((part) =>
      isToolUIPart(part) && (part.state === "input-available" || part.errorText === "Stopped")
        ? { ...part, state: "never run", errorText: undefined }
        : part,
    ),
  }));
  // Eddy keeps a failed answer's error in an empty message.
  return comparable({ status, messages: shown.filter(({ parts }) => parts.length > 0) });
}

const seen = new Set<string>();

test.each(SEEDS)(
  "conversation with SEED=%d",
  async (seed) => {
    const conversation = generate(seed);
    const { provider, script, actions } = conversation;
    const [plain, eddy] = [side(provider, script, false), side(provider, script, true)];
    const prepareAnswer = ({ body }: Json) => ({ model: eddy.model(body.isOther) });
    const { open, route, reloaded } = await app("worker", echo, { ...eddy.options, prepareAnswer });
    const [expected, { chat }] = [plainChat(plain), open(route, eddy.init)];
    for (const at of actions.keys()) {
      const first = eddy.requests.length;
      const hasAsked = await act(expected, conversation, at);
      await act(chat, conversation, at);

      const requests = eddy.requests.filter((_, index) => index >= first && !eddy.isBroken(index));
      expect(unrewritten(requests)).toEqual(unrewritten(plain.requests.splice(0)));
      for (const [index, request] of eddy.requests.entries())
        if (eddy.isBroken(index)) expect(eddy.requests[index + 1]).toEqual(request);
      expect(pageOf(chat)).toEqual(withoutToolError(pageOf(expected)));

      const [got, wanted] = [eddy.events.splice(0), plain.events.splice(0)];
      const all = (events: typeof got, name: string) =>
        events.flatMap((one) => (one[0] === name ? [one[1]] : []));
      const isRetried = eddy.requests.some((_, index) => index >= first && eddy.isBroken(index));
      const steps = all(wanted, "step");
      const hasFailed = expected.status === "error";
      const totalTokens = steps.reduce((sum, { usage }) => sum + usage.totalTokens, 0) || undefined;
      const { usage, finishReason } = Object(chat.lastMessage!.metadata);
      expect([usage?.totalTokens, finishReason]).toEqual([
        totalTokens,
        hasFailed ? undefined : steps.at(-1).finishReason,
      ]);
      expect(all(got, "end").map((end) => end.usage.totalTokens)).toEqual(totalTokens ? [totalTokens] : []);
      for (const name of ["error", "page error"]) expect(all(got, name)).toEqual(all(wanted, name));
      expect(all(got, "page end")).toEqual(all(wanted, "page end").slice(-1));
      if (hasAsked) {
        // An approval ends the SDK's call, but not Eddy's answer.
        const brief = ({ text, finishReason, usage }: Json) => ({ text, finishReason, usage });
        expect(all(got, "step").map(brief)).toEqual(steps.map(brief));
      } else {
        const onServer = (events: typeof got) =>
          events
            .filter(([name]) => !/chunk|page|error/.test(name))
            // After a failure, the SDK reports no usage.
            .map(([name, value]) => [name, name === "end" && hasFailed ? { ...value, usage: null } : value]);
        expect(all(got, "step error")).toEqual(all(wanted, "step error"));
        expect(onServer(got)).toEqual(onServer(wanted));
        // `onChunk` also gets the chunks of an attempt that has failed.
        if (!isRetried && !hasFailed) expect(all(got, "chunk").sort()).toEqual(all(wanted, "chunk").sort());
      }
      const facts = [actions[at]!.kind, hasAsked && "approval", isRetried && "retry", hasFailed && "failure"];
      for (const fact of [...facts, ...steps.map((step) => step.finishReason)])
        seen.add(`${provider} ${fact}`);
      if (JSON.stringify(steps).includes("web_search")) seen.add("pause");
    }
    expect((await reloaded()).chat.messages).toEqual(chat.messages);
  },
  60_000,
);

test("the conversations have had each case with each provider", () => {
  const cases = "file edit regenerate remove approval retry failure tool-calls length content-filter".split(
    " ",
  );
  const all = ["pause", ...PROVIDERS.flatMap((provider) => cases.map((one) => `${provider} ${one}`))];
  expect(all.filter((one) => !seen.has(one))).toEqual(process.env.SEED ? expect.any(Array) : []);
});
