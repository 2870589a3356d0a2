/**
 * The route between a chat's page and its run.
 *
 * @module
 */

import * as v from "valibot";
import { isJobId } from "../../broker.ts";
import { readBody } from "../../define/body.ts";
import type { QueueRef } from "../../define/enqueue_options.ts";
import { InvalidOptionError, isEddyError } from "../../errors.ts";
import { Refusal, readLimited } from "../../http/request.ts";
import type { StreamTokenOptions } from "../../job/streams/token.ts";
import { MAX_SIGNAL_LENGTH } from "../../job/waits/signal.ts";
import { storedId } from "../../names.ts";
import type { Producer } from "../../producer/producer.ts";
import type { SendOptions } from "../../workflow/send_message.ts";
import type { Post, Sent, UserMessage } from "./protocol.ts";

const ID = v.pipe(v.string(), v.nonEmpty(), v.maxLength(200));
const providerMetadata = v.exactOptional(v.record(v.string(), v.record(v.string(), v.any())));
const TEXT = v.object({ type: v.literal("text"), text: v.pipe(v.string(), v.regex(/\S/)), providerMetadata });
const FILE = v.strictObject({
  providerMetadata,
  type: v.literal("file"),
  mediaType: ID,
  filename: v.exactOptional(v.string()),
  url: v.pipe(v.string(), v.regex(/^(https?|data):/), v.url()),
});
const CUT = v.object({
  id: ID,
  turns: v.optional(v.pipe(v.number(), v.safeInteger(), v.minValue(1))),
  last: ID,
});
const MESSAGE = v.object({
  id: ID,
  role: v.literal("user"),
  parts: v.pipe(v.array(v.variant("type", [TEXT, FILE])), v.nonEmpty()),
  metadata: v.optional(v.unknown()),
  body: v.optional(v.record(v.string(), v.unknown())),
  cut: v.optional(CUT),
});
const POST: v.GenericSchema<unknown, Post> = v.variant("name", [
  v.strictObject({
    name: v.literal("message"),
    value: v.lazy((value) =>
      Object.keys(Object(value)).join() === "cut" ? v.object({ cut: CUT }) : MESSAGE,
    ),
  }),
  v.strictObject({
    name: v.literal("approval"),
    value: v.object({ id: ID, approved: v.boolean(), reason: v.optional(v.string()) }),
  }),
  v.strictObject({ name: v.literal("stop"), value: v.object({ id: ID }) }),
]);

/** The methods that a chat needs. The result of `createJobs` has them, and so has each of its partitions. */
interface ChatJobs extends Pick<Producer, "send"> {
  streamToken(queue: { readonly name: string }, id: string, options?: StreamTokenOptions): Promise<string>;
  readonly stream: (request: Request) => Promise<Response>;
}

interface Starting<Input> {
  readonly start: NonNullable<SendOptions<Input>["start"]>;
}

interface Permissions {
  /** True to let the user edit, regenerate and clear. The model then forgets turns whose tools have run. */
  readonly allowEdits?: boolean | undefined;
  /** True to let a message have files. The SDK or the provider fetches their URLs. */
  readonly allowFiles?: boolean | undefined;
}

/**
 * Serves one chat to `eddy/ai/client`. GET streams it, and POST sends it a message, an approval or a stop. It
 * checks no permission, so call it only for a user who may read and write this chat.
 *
 * The option `start` has the body and options with which the first message starts the run. Default: the body
 * `{}`.
 */
export async function chatResponse<Input>(
  jobs: ChatJobs,
  chats: QueueRef<Input>,
  id: string,
  request: Request,
  ...[options]: Record<never, never> extends Input
    ? [(Partial<Starting<Input>> & Permissions)?]
    : [Starting<NoInfer<Input>> & Permissions]
): Promise<Response> {
  const { start = { body: {} as Input }, allowEdits, allowFiles } = options ?? {};
  const { method, headers, signal } = request;
  if (!isJobId(storedId(id))) return refusal(400, "invalid-id", "The chat's id is empty or too long");
  let token: string;
  try {
    // A POST needs no token, but nobody could read its answer without one.
    token = await jobs.streamToken(chats, id, { opensAnyJob: true });
  } catch (error) {
    return notConfigured(error);
  }
  if (method === "GET") {
    const url = new URL(`?edits=1&token=${token}`, request.url);
    const { body, status, headers: own } = await jobs.stream(new Request(url, { headers, signal }));
    // Here the app's cookies may be the credential, so the app decides which origins may read.
    return new Response(body, {
      status,
      headers: [...own].filter(([name]) => !name.startsWith("access-control")),
    });
  }
  if (method !== "POST") return refusal(405, "wrong-method", "Use GET or POST", { Allow: "GET, POST" });
  // A form on another site cannot send this type.
  if (!headers.get("content-type")?.startsWith("application/json"))
    return refusal(415, "wrong-type", "Send the content type application/json");
  try {
    const text = new TextDecoder().decode(await readLimited(request, MAX_SIGNAL_LENGTH));
    const post = v.safeParse(v.pipe(v.string(), v.parseJson(), POST), text);
    if (!post.success) {
      const place = v.getDotPath(post.issues[0]) ?? "the body";
      return refusal(
        400,
        "invalid-message",
        `Invalid ${place}. Send a user's message, an approval or a stop`,
      );
    }
    const { name, value } = post.output;
    const { id: messageId, cut, parts }: Partial<UserMessage> & Pick<Sent, "cut"> = value;
    if (cut && !allowEdits)
      return refusal(403, "not-allowed", "Editing, regenerating and clearing need the option allowEdits");
    if (parts?.some(({ type }) => type === "file") && !allowFiles)
      return refusal(403, "not-allowed", "A message with files needs the option allowFiles");
    await assertKeepsHistory(chats, start.body);
    const sent = { id: cut?.id ?? messageId, ...(name === "message" && { start }) };
    if ((await jobs.send(chats, id, name, value, sent)) === "ended")
      return refusal(409, "chat-ended", "The chat has ended. Begin a new one");
    return new Response(null, { status: 204 });
  } catch (error) {
    if (error instanceof Refusal) return refusal(error.status, error.code, error.message);
    if (isEddyError(error) && error.code === "too-large") return refusal(413, error.code, error.message);
    if (isEddyError(error) && error.code === "inbox-full") return refusal(429, error.code, error.message);
    if (isEddyError(error) && error.code === "unknown-job")
      return refusal(404, error.code, "The chat has not begun");
    throw error;
  }
}

/** A schema that strips the field would make the model forget the chat at each `run.continue`. */
async function assertKeepsHistory<Input>(chats: QueueRef<Input>, body: Input): Promise<void> {
  const history = [[{ role: "user", content: [] }]];
  const read = await readBody(chats, JSON.stringify({ ...Object(body), history }));
  if (read.fault === undefined && JSON.stringify(Object(read.value).history) === JSON.stringify(history))
    return;
  throw new InvalidOptionError(
    `The schema of queue ${chats.name} must accept the body of start, and keep a field history as it is. Use a loose object`,
  );
}

/** Logs a missing or wrong setting, and returns it with status 503. Throws any other error again. */
function notConfigured(error: unknown): Response {
  if (!isEddyError(error) || error.code !== "invalid-option") throw error;
  console.error(JSON.stringify({ level: "error", message: error.message }));
  return refusal(503, "not-configured", error.message, { "Cache-Control": "no-store" });
}

function refusal(status: number, code: string, error: string, headers: HeadersInit = {}): Response {
  return Response.json({ error, code }, { status, headers });
}
