/**
 * Connects the AI SDK's `useChat` to a chat of `eddy/ai`. Runs in the browser.
 *
 * @example
 * ```ts
 * import { Chat, useChat } from "@ai-sdk/react";
 *
 * const chat = createChat(Chat, { url: `/chats/${id}` });
 * const { messages, sendMessage, stop } = useChat({ chat, resume: true });
 * ```
 *
 * @module
 */
import {
  type AbstractChat,
  type ChatInit,
  type ChatRequestOptions,
  type ChatStatus,
  convertFileListToFileUIParts,
  InvalidArgumentError,
  isToolUIPart,
  type UIMessage,
} from "ai";
import { JobStream } from "../../http/clients/stream.ts";
import type { Approval, Change, ChatChunk, Post, UserMessage } from "./protocol.ts";
import { idOfChange, questionsOf, readTurns, type Turn } from "./transcript.ts";

/** Of the options of the SDK's `Chat`, only `id`, `generateId`, `onFinish` and `onError` are accepted. */
export interface CreateChatOptions
  extends Pick<ChatInit<UIMessage>, "id" | "generateId" | "onFinish" | "onError"> {
  /** The address at which your server calls `chatResponse` for this chat. */
  readonly url: string | URL;
  /** Replaces the global `fetch`, for example to add headers. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

const OPTIONS = ["url", "fetch", "id", "generateId", "onFinish", "onError"];

/** The SDK's `Chat`. The type is loose, because `@ai-sdk/react` often has its own copy of `ai`. */
type ChatClass = new (init: { readonly id?: string }) => { generateId(): string };

/** The pauses before a POST is sent again, in milliseconds. The run ignores repeats. */
const RETRIES_MS = [250, 1_000, 2_000, 4_000];

/**
 * Returns an instance of the SDK's `Chat` whose messages and status follow a run. Sends no request yet.
 *
 * A `ChatTransport` would not do. It cannot tell a stop from an unmount, does not hear of a stop during an
 * approval, and cannot add a user's message to the page.
 */
export function createChat<Class extends ChatClass>(
  Chat: Class,
  options: CreateChatOptions,
): InstanceType<Class> {
  const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name));
  if (unknown !== undefined)
    throw new TypeError(
      `A chat of Eddy does not support the option ${unknown}. It has ${OPTIONS.join(", ")}`,
    );
  const { url: _, fetch: _fetch, ...init } = options;
  const chat = new Chat(init) as InstanceType<Class>;
  const page = chat as unknown as Page;
  const link = new Link(page, options);
  const addToolOutput = (): Promise<void> => link.refuse("tools that run in the browser. Send a new message");
  // The hook's `setMessages` assigns to this.
  Object.defineProperty(chat, "messages", {
    get: () => Reflect.get(Chat.prototype, "messages", chat),
    set: (messages: UIMessage[]) => void link.shorten(messages),
  });
  return Object.assign<InstanceType<Class>, Partial<AbstractChat<UIMessage>>>(chat, {
    async sendMessage(given, request) {
      if (given == null) return link.resume(request);
      const { messageId, text, files = [], metadata, ...rest } = given as Draft;
      const { id = messageId ?? chat.generateId(), role = "user" } = rest;
      const parts = rest.parts ?? [
        ...(Array.isArray(files) ? files : await convertFileListToFileUIParts(files)),
        // Forms send an empty text beside a file, and providers refuse that.
        ...(text || files.length === 0 ? [{ type: "text", text: text ?? "" }] : []),
      ];
      const message = { id, role, parts, metadata } as UserMessage;
      if (messageId == null) return link.send({ message }, request);
      return link.cut(link.indexOf(messageId, ["user"]), message, request);
    },
    async regenerate({ messageId = page.messages.at(-1)?.id, ...request } = {}) {
      const index = link.indexOf(messageId, ["user", "assistant"]);
      return link.cut(index, link.questions[index]?.message, request);
    },
    addToolApprovalResponse: ({ id, approved, reason, options }) =>
      link.approve({ id, approved, reason }, options),
    stop: () => link.stop(),
    resumeStream: (request) => link.resume(request),
    clearError: () => void link.fail(undefined),
    dispose: async () => link.close(),
    addToolOutput,
    addToolResult: addToolOutput,
  });
}

/** The forms of the argument of `sendMessage`, in one. */
type Draft = Partial<UIMessage> & {
  readonly messageId?: string;
  readonly text?: string;
  readonly files?: Parameters<typeof convertFileListToFileUIParts>[0] | UIMessage["parts"];
};

/** The members of the SDK's `Chat` that notify the page. */
interface Page {
  readonly messages: UIMessage[];
  generateId(): string;
  setStatus(status: { status: ChatStatus; error: Error | undefined }): void;
}

/** Shows the run's stream, and behind it what this page has sent and the stream does not have yet. */
class Link {
  readonly #page: Page;
  readonly #options: CreateChatOptions;
  readonly #stream: JobStream<ChatChunk>;
  /** The changes that the run has not taken up, by their keys. */
  #waiting = new Map<string, Change>();
  readonly #approvals = new Map<string, Approval>();
  /** The keys of the turns whose end the page's callbacks have yet to hear of. */
  readonly #awaited = new Set<string>();
  #turns: Turn[] = [];
  /** The last headers that a call has given. They may be a credential, which the stream and a stop need too. */
  #headers = new Headers();
  /** The key of the turn that this page has stopped. */
  #stopped: string | undefined;
  #error: Error | undefined;
  /** The error that ended the last connection. It shows until the next one works. */
  #streamError: Error | undefined;
  /** The number of POSTs in flight. */
  #posts = 0;
  /** True while the page waits for an answer. */
  #isBusy = false;
  #posting: Promise<unknown> = Promise.resolve();
  #listening: Promise<void> | undefined;
  #connection: AbortController | undefined;
  #isClosed = false;

  constructor(page: Page, options: CreateChatOptions) {
    this.#page = page;
    this.#options = options;
    this.#stream = new JobStream({
      url: options.url,
      fetch: (url, init) => this.#fetch(url, init, this.#headers),
    });
  }

  get questions(): (Change & Partial<Turn>)[] {
    return questionsOf(this.#turns, [...this.#waiting.values()]);
  }

  get #open(): Turn | undefined {
    const last = this.#turns.at(-1);
    return last?.end ? undefined : last;
  }

  /** Returns the index of the question in this message's turn. Throws as the SDK does. */
  indexOf(id: string | undefined, roles: readonly string[]): number {
    if (this.#page.messages.some((one) => one.id === id && roles.includes(one.role)))
      return this.questions.findIndex(({ message, answer }) => message?.id === id || answer?.id === id);
    const message = `The chat has no ${roles.join(" or ")} message ${id}`;
    throw new InvalidArgumentError({ parameter: "messageId", value: id, message });
  }

  send(change: Change, request: ChatRequestOptions = {}): Promise<void> {
    const key = idOfChange(change);
    if (!this.#turns.some((turn) => idOfChange(turn) === key)) {
      this.#waiting.set(key, change);
      this.#awaited.add(key);
    }
    const value = { ...change.message, cut: change.cut, body: request.body };
    return this.#post({ name: "message", value } as Post, () => this.#waiting.delete(key), request);
  }

  /** Removes the questions from this index on, with their answers, and then sends the message. */
  async cut(index: number, message: UserMessage | undefined, request?: ChatRequestOptions): Promise<void> {
    const removed = this.questions.slice(index);
    const turns = index === 0 && !message ? undefined : removed.length;
    const cut = { id: this.#page.generateId(), turns, last: removed.at(-1)?.message?.id ?? "" };
    // A stop ends whichever answer is open, so none is sent while an answer that stays may be open.
    const mayStop = this.questions.slice(0, index).every(({ end }) => end);
    const stopping = removed
      .filter(({ end }) => mayStop && !end)
      .map((one) => this.#post({ name: "stop", value: { id: idOfChange(one) } }, () => {}, request));
    await Promise.all([...stopping, this.send({ cut, message }, request)]);
  }

  /** Follows `setMessages`, which may only remove whole turns from the end. */
  shorten(messages: readonly UIMessage[]): Promise<void> | undefined {
    const next = this.#page.messages[messages.length];
    const isStart =
      JSON.stringify(messages) === JSON.stringify(this.#page.messages.slice(0, messages.length));
    if (isStart && next?.role !== "assistant")
      return next && this.cut(this.indexOf(next.id, ["user"]), undefined);
    return this.refuse(
      "setMessages, except to remove the last turns. Use regenerate, or sendMessage with messageId",
    );
  }

  refuse(what: string): Promise<void> {
    return this.fail(new Error(`A chat of Eddy does not support ${what}`));
  }

  approve(approval: Approval, request?: ChatRequestOptions): Promise<void> {
    this.#approvals.set(approval.id, approval);
    return this.#post(
      { name: "approval", value: approval },
      () => this.#approvals.delete(approval.id),
      request,
    );
  }

  async stop(): Promise<void> {
    const open = this.#open && idOfChange(this.#open);
    this.#stopped = open ?? this.#waiting.keys().next().value;
    if (this.#stopped === undefined) return;
    // With the answer's id, a second click is a repeat. Otherwise it would stop the next answer.
    const id = open ?? this.#page.generateId();
    await this.#post({ name: "stop", value: { id } }, () => (this.#stopped = undefined));
  }

  /** Follows the stream until the run waits for the user. */
  resume({ headers }: ChatRequestOptions = {}): Promise<void> {
    if (headers) this.#headers = new Headers(headers);
    this.#isClosed = false;
    return this.#follow();
  }

  async #follow(): Promise<void> {
    if (this.#listening) {
      const wasAborted = this.#connection?.signal.aborted;
      await this.#listening;
      // That connection may have ended just before the run got the news.
      if (!this.#isBusy && !wasAborted) return;
    }
    if (this.#isClosed) return;
    this.#listening ??= this.#listen().finally(() => (this.#listening = undefined));
    await this.#listening;
  }

  async fail(error: Error | undefined): Promise<void> {
    this.#error = error;
    this.#show();
    if (error) this.#options.onError?.(error);
  }

  /** Hangs up until the page's next call. React's strict mode unmounts a page, and mounts it again. */
  close(): void {
    this.#isClosed = true;
    this.#connection?.abort();
  }

  async #post(post: Post, takeBack: () => unknown, request: ChatRequestOptions = {}): Promise<void> {
    const headers = new Headers(request.headers ?? this.#headers);
    void this.fail(undefined);
    // One at a time, so that they arrive in order.
    const posted = this.#posting
      .then(() => this.#request(JSON.stringify(post), headers))
      .finally(() => this.#posts--);
    this.#posts += 1;
    this.#posting = posted.catch(() => {});
    // Text that is published before the page listens would wait for a save.
    void this.resume(request);
    try {
      await posted;
    } catch (error) {
      takeBack();
      await this.fail(error as Error);
      if (!this.#isBusy) this.#connection?.abort();
      return;
    }
    await this.#follow();
  }

  #fetch(url: string, init: RequestInit, given: Headers): Promise<Response> {
    const { fetch: send = fetch } = this.#options;
    const all = new Headers(given);
    for (const name of Object.keys(init.headers ?? {})) all.delete(name);
    // A plain object, because an app's `fetch` may spread it.
    return send(url, { ...init, headers: { ...Object.fromEntries(all), ...(init.headers as object) } });
  }

  async #request(body: string, headers: Headers, tries = 0): Promise<void> {
    const init = { method: "POST", headers: { "Content-Type": "application/json" }, body };
    const response = await this.#fetch(String(this.#options.url), init, headers).catch(() => undefined);
    // Only 204 counts, because a redirect to a login page ends with 200.
    if (response?.status === 204) return;
    const { error = "Could not reach the chat" } = (await response?.json().catch(() => ({}))) ?? {};
    if ((response && response.status < 500) || tries === RETRIES_MS.length)
      throw new Error(response ? `${error} (status ${response.status})` : error);
    await new Promise((resolve) => setTimeout(resolve, RETRIES_MS[tries]));
    return this.#request(body, headers, tries + 1);
  }

  async #listen(): Promise<void> {
    const stream = this.#stream;
    const connection = new AbortController();
    this.#connection = connection;
    let reading = Promise.resolve();
    let changedFrom = Infinity;
    const read = async (): Promise<void> => {
      const [from, before] = [changedFrom, this.#turns];
      // A chat that has not begun has no state.
      const isSuspended = (stream.state ?? "delayed") === "delayed";
      changedFrom = Infinity;
      if (from === Infinity) return;
      this.#turns = await readTurns(before, stream.parts, from);
      const queued = this.#turns.flatMap((turn) => turn.queued.map((one) => [idOfChange(one), one] as const));
      this.#waiting = new Map([...queued, ...this.#waiting]);
      for (const turn of this.#turns) this.#waiting.delete(idOfChange(turn));
      const [old, last] = [before.at(-1), this.#turns.at(-1)];
      if (this.#error === this.#streamError) this.#error = undefined;
      if (last?.error && !(old?.error && old.at === last.at)) this.#error = last.error;
      const ended = this.#turns.filter((turn) => turn.end && this.#awaited.delete(idOfChange(turn)));
      if (this.#open) this.#awaited.add(idOfChange(this.#open));
      this.#show();
      // Later, so that a callback that throws cannot end the connection.
      for (const turn of ended) queueMicrotask(() => this.#report(turn));
      // A run that is not suspended may have messages that this page does not know of.
      if (isSuspended && !this.#isBusy && changedFrom === Infinity) connection.abort();
    };
    const onChange = (from: number): void => {
      changedFrom = Math.min(changedFrom, from);
      reading = reading.then(read);
    };
    const error = await stream.follow(onChange, connection.signal).then(
      () => new Error("The chat has ended"),
      (thrown: Error) => thrown,
    );
    await reading;
    // A POST may yet start the run, and connects again afterwards.
    if (error === connection.signal.reason || this.#posts > 0) return;
    [this.#error, this.#streamError] = [error, error];
    this.#show(true);
    this.#options.onError?.(error);
  }

  #report({ message, answer, end, error, isRefused }: Turn): void {
    const { onError, onFinish } = this.#options;
    if (isRefused) void this.fail(new Error("The chat has changed elsewhere. Try again"));
    if (error) onError?.(error);
    if (!message) return;
    const [{ messages }, { finishReason }] = [this.#page, Object(answer.metadata)];
    const [isAbort, isError] = [end === "abort", end === "error"];
    onFinish?.({ message: answer, messages, isAbort, isError, isDisconnect: false, finishReason });
  }

  #show(isBroken = false): void {
    const open = this.#open;
    const parts = open?.answer.parts.map((part) => {
      const given =
        isToolUIPart(part) && part.state === "approval-requested" && this.#approvals.get(part.approval.id);
      return given
        ? ({
            ...part,
            state: "approval-responded",
            approval: { ...part.approval, ...given },
          } as UIMessage["parts"][number])
        : part;
    });
    const asks = parts?.some((part) => isToolUIPart(part) && part.state === "approval-requested");
    const { questions } = this;
    const isShown = questions.some((one) => one === open);
    const isBusy = open && isShown ? !asks || this.#stopped === idOfChange(open) : this.#waiting.size > 0;
    this.#isBusy = isBusy && !isBroken;
    const shown = questions.flatMap(({ message, answer, end, error }) => {
      // An answer that the provider has withheld has only its finish reason.
      if (!answer || (answer.parts.length === 0 && !error && end !== "finish")) return [message];
      return [message, parts && answer === open?.answer ? { ...answer, parts } : answer];
    });
    Reflect.set(Object.getPrototypeOf(this.#page), "messages", shown, this.#page);
    const idle = this.#error ? "error" : "ready";
    const status = !this.#isBusy ? idle : isShown && parts?.length ? "streaming" : "submitted";
    this.#page.setStatus({ status, error: this.#error });
  }
}
