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
import { type AbstractChat, type ChatStatus, isToolUIPart, type UIMessage } from "ai";
import { JobStream } from "../../http/clients/stream.ts";
import type { Approval, ChatChunk, Post } from "./protocol.ts";
import { readTurns, type Turn } from "./transcript.ts";

export interface CreateChatOptions {
  /** The address at which your server calls `chatResponse` for this chat. */
  readonly url: string | URL;
  /** Replaces the global `fetch`, for example to add headers. */
  readonly fetch?: ((url: string, init: RequestInit) => Promise<Response>) | undefined;
}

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
  const chat = new Chat({}) as InstanceType<Class>;
  const link = new Link(chat as unknown as Page, options);
  const refuse = (what: string) => (): Promise<void> =>
    link.fail(new Error(`A chat of Eddy does not support ${what}. Send a new message`));
  const addToolOutput = refuse("tools that run in the browser");
  return Object.assign<InstanceType<Class>, Partial<AbstractChat<UIMessage>>>(chat, {
    async sendMessage(given) {
      if (given == null) return link.resume();
      if (given.messageId != null) return refuse("editing")();
      if (given.files?.length) return refuse("files")();
      const {
        id = chat.generateId(),
        role = "user",
        text,
        metadata,
      } = given as Partial<UIMessage> & { text?: string };
      return link.send({ id, role, parts: given.parts ?? [{ type: "text", text: text ?? "" }], metadata });
    },
    addToolApprovalResponse: ({ id, approved, reason }) => link.approve({ id, approved, reason }),
    stop: () => link.stop(chat.generateId()),
    resumeStream: () => link.resume(),
    clearError: () => void link.fail(undefined),
    dispose: async () => link.close(),
    regenerate: refuse("regenerating"),
    addToolOutput,
    addToolResult: addToolOutput,
  });
}

/** The members of the SDK's `Chat` that notify the page. */
interface Page {
  messages: UIMessage[];
  setStatus(status: { status: ChatStatus; error: Error | undefined }): void;
}

/** Shows the run's stream, and behind it what this page has sent and the stream does not have yet. */
class Link {
  readonly #page: Page;
  readonly #options: CreateChatOptions;
  readonly #stream: JobStream<ChatChunk>;
  readonly #sent = new Map<string, UIMessage>();
  readonly #approvals = new Map<string, Approval>();
  #turns: Turn[] = [];
  /** The id of the message whose answer this page has stopped. */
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
    this.#stream = new JobStream({ url: options.url, fetch: options.fetch });
  }

  send(message: UIMessage): Promise<void> {
    if (!this.#turns.some(({ question }) => question.id === message.id)) this.#sent.set(message.id, message);
    return this.#post({ name: "message", value: message } as Post, () => this.#sent.delete(message.id));
  }

  approve(approval: Approval): Promise<void> {
    this.#approvals.set(approval.id, approval);
    return this.#post({ name: "approval", value: approval }, () => this.#approvals.delete(approval.id));
  }

  async stop(newId: string): Promise<void> {
    const last = this.#turns.at(-1);
    const open = last && !last.hasEnded ? last.question.id : undefined;
    this.#stopped = open ?? this.#sent.keys().next().value;
    if (this.#stopped === undefined) return;
    // With the answer's id, a second click is a repeat. Otherwise it would stop the next answer.
    const id = open ?? newId;
    await this.#post({ name: "stop", value: { id } }, () => (this.#stopped = undefined));
  }

  /** Follows the stream until the run waits for the user. */
  resume(): Promise<void> {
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
  }

  /** Hangs up until the page's next call. React's strict mode unmounts a page, and mounts it again. */
  close(): void {
    this.#isClosed = true;
    this.#connection?.abort();
  }

  async #post(post: Post, takeBack: () => unknown): Promise<void> {
    void this.fail(undefined);
    // One at a time, so that they arrive in order.
    const posted = this.#posting.then(() => this.#request(JSON.stringify(post))).finally(() => this.#posts--);
    this.#posts += 1;
    this.#posting = posted.catch(() => {});
    // Text that is published before the page listens would wait for a save.
    void this.resume();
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

  async #request(body: string, tries = 0): Promise<void> {
    const { url, fetch: send = fetch } = this.#options;
    const init = { method: "POST", headers: { "Content-Type": "application/json" }, body };
    const response = await send(String(url), init).catch(() => undefined);
    // Only 204 counts, because a redirect to a login page ends with 200.
    if (response?.status === 204) return;
    const { error = "Could not reach the chat" } = (await response?.json().catch(() => ({}))) ?? {};
    if ((response && response.status < 500) || tries === RETRIES_MS.length)
      throw new Error(response ? `${error} (status ${response.status})` : error);
    await new Promise((resolve) => setTimeout(resolve, RETRIES_MS[tries]));
    return this.#request(body, tries + 1);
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
      for (const { question } of this.#turns) this.#sent.delete(question.id);
      const [old, last] = [before.at(-1), this.#turns.at(-1)];
      if (this.#error === this.#streamError) this.#error = undefined;
      if (last?.error && !(old?.error && old.at === last.at)) this.#error = last.error;
      this.#show();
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
  }

  #show(isBroken = false): void {
    const last = this.#turns.at(-1);
    const open = last && !last.hasEnded ? last : undefined;
    const parts = open?.answer.parts.map((part) => {
      const given =
        isToolUIPart(part) && part.state === "approval-requested" && this.#approvals.get(part.approval.id);
      return given
        ? ({ ...part, state: "approval-responded", approval: given } as UIMessage["parts"][number])
        : part;
    });
    const asks = parts?.some((part) => isToolUIPart(part) && part.state === "approval-requested");
    const isBusy = open ? !asks || this.#stopped === open.question.id : this.#sent.size > 0;
    this.#isBusy = isBusy && !isBroken;
    const shown = this.#turns.flatMap(({ question, answer, error }) => {
      if (answer.parts.length === 0 && !error) return [question];
      return [question, parts && answer === open?.answer ? { ...answer, parts } : answer];
    });
    this.#page.messages = [...shown, ...this.#sent.values()];
    const idle = this.#error ? "error" : "ready";
    const status = !this.#isBusy ? idle : parts?.length ? "streaming" : "submitted";
    this.#page.setStatus({ status, error: this.#error });
  }
}
