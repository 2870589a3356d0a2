/**
 * Uses the measured app as a page does.
 *
 * @module
 */

import { JobStream } from "../../src/http/clients/stream.ts";
import { createChat } from "../../src/integrations/ai/client.ts";
import { Chat } from "../../tests/surfaces/ai/page.ts";

/** A run needs this long to suspend after its page has the answer, and a drain to end, in milliseconds. */
const SETTLES_MS = 1_500;

/** Returns the milliseconds from `act` until the condition holds. */
async function timed(act: () => unknown, isMet: () => boolean): Promise<number> {
  const began = performance.now();
  act();
  while (!isMet()) await Bun.sleep(1);
  return performance.now() - began;
}

export class Visitor {
  readonly #server: URL;
  readonly #url: URL;
  readonly #chat: Chat<never>;

  constructor(server: URL) {
    this.#server = server;
    this.#url = new URL(`/chats/${crypto.randomUUID()}`, server);
    this.#chat = createChat(Chat<never>, { url: this.#url });
  }

  /** Has the chat answer for this many seconds. */
  async ask(seconds: number, settles = true): Promise<void> {
    await this.#chat.sendMessage({ text: String(seconds) });
    if (this.#chat.error) throw this.#chat.error;
    if (settles) await Bun.sleep(SETTLES_MS);
  }

  /** Follows a plain job that writes for this many seconds. */
  async followJob(seconds: number): Promise<void> {
    const token = await (
      await fetch(new URL(`/answers/${seconds}`, this.#server), { method: "POST" })
    ).text();
    await new JobStream({ url: new URL("/stream", this.#server), token }).follow(() => {});
    await Bun.sleep(SETTLES_MS);
  }

  /**
   * Asks after a pause, and stops the answer. Returns the milliseconds until the first token and until the
   * stop shows. With `isWatched`, the first token counts on another page, whose stream has been open all the
   * time.
   */
  async interrupt(pauseMs: number, isWatched: boolean): Promise<readonly [number, number]> {
    const chat = this.#chat;
    const other = new JobStream({ url: this.#url });
    const leave = new AbortController();
    const watching = isWatched && other.follow(() => {}, leave.signal).catch(() => {});
    await Bun.sleep(pauseMs);
    const [{ length }, count] = [other.text, chat.messages.length];
    const firstMs = await timed(
      () => chat.sendMessage({ text: "60" }),
      () =>
        isWatched
          ? other.text.length > length
          : JSON.stringify(chat.messages[count + 1] ?? 0).includes("word"),
    );
    await Bun.sleep(1_000 + Math.random() * 200);
    const stopMs = await timed(chat.stop, () => chat.status === "ready");
    leave.abort();
    await watching;
    return [firstMs, stopMs];
  }
}
